// Package web embeds the web UI that a node serves to browsers. The UI consists of plain ES
// modules, a style sheet and an SVG icon, with no build step and no external resources. The only Go
// declaration is [Files]. Start reading at page.mjs, which connects the other modules:
//
//	feed.mjs ── messages from the nodes ──▶ state.mjs ── state ──▶ view.mjs and others ──▶ the DOM
//
// state.mjs computes the state from the messages without using the DOM, so Node.js can test it. The
// same is true of past.mjs and lanes.mjs, which track who held a lease and who believed that they
// held it.
//
// The UI connects to every member directly, so it keeps working when the node that served it goes
// down. Lease names, holders and values are untrusted text: dom.mjs inserts them as text nodes,
// never as HTML.
package web
