//go:build !js

package web

import "embed"

// Files contains the files of the web UI. The entry point is index.html.
//
//go:embed index.html main.mjs app.mjs model net scenarios style view
var Files embed.FS
