package web

import "embed"

// Files is empty in the nodes of the playground, whose web host serves the web UI.
var Files embed.FS
