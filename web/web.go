package web

import "embed"

// Files contains the files of the web UI. The entry point is index.html.
//
//go:embed index.html style.css icon.svg dom.mjs faults.mjs feed.mjs frames.mjs lanes.mjs log.mjs page.mjs past.mjs registers.mjs state.mjs time.mjs view.mjs workers.mjs
var Files embed.FS
