package fence_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/fence"
)

// pausedUpload is the connection of a client that has stopped sending. Only a read deadline ends a read.
type pausedUpload struct {
	*httptest.ResponseRecorder
	body *io.PipeWriter
}

func (u pausedUpload) SetReadDeadline(time.Time) error {
	return u.body.CloseWithError(os.ErrDeadlineExceeded)
}

// upload serves a paused upload with token 33 in the background.
func upload(t *testing.T, ctx context.Context, h http.Handler) *httptest.ResponseRecorder {
	body, sender := io.Pipe()
	t.Cleanup(func() { sender.Close() })
	r := httptest.NewRequestWithContext(ctx, http.MethodPut, "/doc", body)
	r.Header.Set(fence.TokenHeader, "33")
	w := pausedUpload{httptest.NewRecorder(), sender}
	go func() {
		defer func() {
			if p := recover(); p != nil && p != http.ErrAbortHandler {
				t.Errorf("the handler panicked: %v", p)
			}
		}()
		h.ServeHTTP(w, r)
	}()
	synctest.Wait()
	return w.ResponseRecorder
}

// readAfter returns a handler that reads once after a pause, and reports the error of that read.
func readAfter(pause time.Duration, result chan<- error) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		time.Sleep(pause)
		_, err := r.Body.Read(make([]byte, 1))
		result <- err
	}
}

func raise(t *testing.T, c fence.Config, token uint64) {
	t.Helper()
	if err := c.Guard.Check("doc", token); err != nil {
		t.Fatal(err)
	}
}

// expectStaleRead checks that a read fails with ErrStale.
func expectStaleRead(t *testing.T, what string, result <-chan error) {
	t.Helper()
	select {
	case err := <-result:
		if !errors.Is(err, fence.ErrStale) {
			t.Errorf("%s: the read returned %v, want ErrStale", what, err)
		}
	case <-time.After(time.Minute):
		t.Errorf("%s: the read is still blocked, want ErrStale", what)
	}
}

// A newer token at either of two middlewares makes a read fail, whether that read is blocked or begins later.
func TestMiddleware_Nested_NewerTokenFailsTheRead(t *testing.T) {
	for _, overtaken := range []string{"outer", "inner"} {
		for _, pause := range []time.Duration{0, time.Second} {
			synctest.Test(t, func(t *testing.T) {
				configs := map[string]fence.Config{"outer": inMemory(), "inner": inMemory()}
				result := make(chan error, 1)
				inner := wrap(t, configs["inner"], readAfter(pause, result))
				upload(t, t.Context(), wrap(t, configs["outer"], inner.ServeHTTP))
				raise(t, configs[overtaken], 34)
				expectStaleRead(t, overtaken+", after "+pause.String(), result)
				time.Sleep(time.Second) // lets the middlewares finish
			})
		}
	}
}

// The end of the request's context neither interrupts a read, nor keeps a newer token from doing so.
func TestMiddleware_ContextEndsFirst_OnlyANewerTokenFailsTheRead(t *testing.T) {
	for _, cause := range []error{context.DeadlineExceeded, &fence.StaleError{Resource: "other", Token: 1, Highest: 2}} {
		synctest.Test(t, func(t *testing.T) {
			config, result := inMemory(), make(chan error, 1)
			ctx, cancel := context.WithCancelCause(t.Context())
			upload(t, ctx, wrap(t, config, readAfter(0, result)))
			cancel(cause)
			if time.Sleep(time.Second); len(result) > 0 {
				t.Fatalf("the cause %v ended the read with the error %v", cause, <-result)
			}
			raise(t, config, 34)
			expectStaleRead(t, cause.Error(), result)
			time.Sleep(time.Second) // lets the middleware finish
		})
	}
}

// A request whose context ends while it waits is told to retry, unless its own token has become stale.
func TestMiddleware_WaitEnds_IgnoresAnUnrelatedCause(t *testing.T) {
	for cause, want := range map[error]string{
		fence.ErrToken:   `"busy"`,
		fence.ErrCluster: `"busy"`,
		fence.ErrFull:    `"busy"`,
		&fence.StaleError{Resource: "other", Token: 1, Highest: 2}:    `"busy"`,
		&fence.StaleError{Resource: "bucket", Token: 33, Highest: 34}: `"stale_token"`,
	} {
		synctest.Test(t, func(t *testing.T) {
			config := inMemory()
			go func() {
				_ = config.Guard.Do(t.Context(), "doc", 32, func(context.Context) error {
					<-t.Context().Done()
					return nil
				})
			}()
			synctest.Wait()
			ctx, cancel := context.WithCancelCause(t.Context())
			response := upload(t, ctx, wrap(t, config, echo))
			cancel(cause)
			synctest.Wait()
			got := response.Body.String()
			if !strings.Contains(got, `"code":`+want) || strings.Contains(got, "highest_token") != (want == `"stale_token"`) {
				t.Errorf("with the cause %v, the response is %s, want the code %s", cause, got, want)
			}
		})
	}
}
