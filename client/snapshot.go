package client

import (
	"context"
	"io"
)

// Snapshot opens a backup of the state of the cluster, as the command "snapshot save" writes
// it into a file. The caller reads it to its end and closes it. It may break off, with an
// error, if its server ends.
func (api *API) Snapshot(ctx context.Context, consistency Consistency) (io.ReadCloser, error) {
	r := get("/v1/snapshot", consistency.query())
	r.leaderOnly = consistency.leaderOnly()
	r.stream = &streaming{ctx: ctx, contentType: "application/octet-stream", idleTimeout: api.tryTimeout}
	a, err := api.retry(ctx, r)
	return a.stream, err
}
