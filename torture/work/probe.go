package work

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"leasehold/httpapi/wire"
)

// probeTimeout is longer than the time within which a server must report that it cannot serve a
// request.
const probeTimeout = 4 * time.Second

// probe tests whether the cluster is available. About once a second it acquires a lease with a new
// name, so no other client can cause a refusal. It sends the request to one server and follows
// redirects, but never retries, because retries would hide an outage. It lets the grants expire.
func probe(ctx context.Context, w *Worker) error {
	bare := &http.Client{Transport: w.transport, Timeout: probeTimeout}
	for n := 0; Sleep(ctx, w.between(500*time.Millisecond, 1500*time.Millisecond)); n++ {
		acquire := wire.AcquireRequest{
			Name: fmt.Sprintf("probe/%d", n), Holder: w.id, TTLMillis: w.cfg.MinTTL.Milliseconds(), RequestID: w.requestID(),
		}
		if err := w.probeOnce(ctx, bare, acquire); err != nil {
			return err
		}
	}
	return nil
}

func (w *Worker) probeOnce(ctx context.Context, bare *http.Client, acquire wire.AcquireRequest) error {
	body, err := json.Marshal(acquire)
	if err != nil {
		return err
	}
	server := w.cfg.Servers[w.rand.IntN(len(w.cfg.Servers))]
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+server+"/v1/acquire", bytes.NewReader(body))
	if err != nil {
		return err
	}
	x := &exchange{path: "/v1/acquire", requestBody: body}
	ops, err := x.operations()
	if err != nil {
		return err
	}
	op := ops[0]
	op.Client, op.Probe, op.Call = w.id, true, w.cfg.Log.Now()
	resp, err := bare.Do(req)
	if err == nil {
		x.status, x.header, x.query = resp.StatusCode, resp.Header, resp.Request.URL.RawQuery
		x.responseBody, err = io.ReadAll(resp.Body)
		resp.Body.Close()
	}
	op.Return = w.cfg.Log.Now()
	x.conclude(&op, 0, err)
	op.Probe = err == nil || ctx.Err() == nil // a call cut short by the end of the run is not a probe
	w.cfg.Log.Add(op)
	return nil
}
