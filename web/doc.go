// Package web is the page that a node serves to browsers: ES modules, a style sheet and
// SVG, as they are, with nothing to build and nothing from elsewhere.
//
//	feed.mjs ── what the nodes say ──▶ state.mjs ── state ──▶ view.mjs and others ──▶ the document
//
// Three nouns: the feed, the state and its views. To Go they are all [Files].
//
// state.mjs is a pure function of messages, without a document, so Node.js can test it. So are
// past.mjs and lanes.mjs, which know who held a lease and who believed so.
// The page asks every member itself and outlives the node that it came from. Names, holders
// and values are other people's text: dom.mjs makes text nodes of them, never HTML.
package web
