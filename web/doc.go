// Package web embeds the web UI that a node serves to browsers; docs/guide/web-ui.md describes it. The UI
// consists of plain ES modules with JSDoc types. It has no build step and no external resources.
// The only Go declaration is [Files].
//
//	nodes ──▶ net/ ── reports ──▶ model/ ── the cluster at a time ──▶ view/ ──▶ the DOM
//
// The modules in model/ have no clock, no network and no DOM, so Node.js can test them, and the
// live view and a replay can share them. The modules in scenarios/ act on the cluster and choose
// what the views show; scenarios/script.mjs explains how to write one for manual mode. app.mjs
// connects these parts, and main.mjs draws the frames.
//
// Start reading at model/history.mjs and model/cluster.mjs. Then model/recording.mjs shows how the
// traces of several nodes become the replay of one election.
//
// Lease names, holders and values are untrusted text. view/dom.mjs inserts all strings as text
// nodes, never as HTML.
package web
