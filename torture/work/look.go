package work

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/torture/history"
)

// look sends each request only once. If the outcome is unknown, it does not retry. Instead it looks
// up the request ID or reads the register, and trusts the result (P18).
func look(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(0, 500*time.Millisecond)) {
		if w.oneIn(2) {
			w.acquireAndLook(ctx)
		} else {
			w.writeAndLook(ctx)
		}
		if w.oneIn(20) {
			w.writeTimestamp(ctx)
		}
	}
	return nil
}

func (w *Worker) acquireAndLook(ctx context.Context) {
	id := w.requestID()
	name := "look/" + id // a new lease, so that an earlier grant cannot cause a refusal
	acquire := wire.AcquireRequest{Name: name, Holder: w.id, TTLMillis: w.cfg.MinTTL.Milliseconds(), RequestID: id}
	if w.once(ctx, http.MethodPost, "/v1/acquire", acquire) {
		return
	}
	asMine := withNote(ctx, func(op *history.Operation) { op.Holder = w.id })
	known, err := w.api.Requests(asMine, acquire.RequestID, name)
	if err == nil && len(known) == 1 && known[0].Token != 0 {
		_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: known[0].Token})
	}
}

func (w *Worker) writeAndLook(ctx context.Context) {
	register := "look/" + w.id
	if !w.once(ctx, http.MethodPut, "/v1/registers/"+register, wire.WriteRequest{Value: w.requestID()}) {
		_, _ = w.api.Register(ctx, register, client.Linearizable)
	}
}

// writeTimestamp writes with a timestamp as the token, as a user might who thinks that any
// increasing number works. The cluster must refuse the write, because no grant will ever have such
// a high token.
func (w *Worker) writeTimestamp(ctx context.Context) {
	_, _ = w.api.PutRegister(ctx, "stamped", wire.WriteRequest{Value: w.id, Token: uint64(time.Now().UnixMilli())})
}

// once sends a request to a random server and follows redirects, as curl -L does, but never
// retries. It reports whether it received a complete response other than 504 (outcome unknown).
func (w *Worker) once(ctx context.Context, method, path string, body any) bool {
	text, err := json.Marshal(body)
	if err != nil {
		return false // unreachable: the request types always encode
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	server := w.cfg.Servers[w.rand.IntN(len(w.cfg.Servers))]
	req, err := http.NewRequestWithContext(ctx, method, "http://"+server+path, bytes.NewReader(text))
	if err != nil {
		return false
	}
	resp, err := w.http.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode != http.StatusGatewayTimeout
}
