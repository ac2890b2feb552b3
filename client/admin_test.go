package client

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// No timeout applies once Snapshot has returned, so the caller may read the backup slowly.
func TestAPI_Snapshot_AllowsASlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			body := &untilCancelled{r.Context().Err, strings.NewReader("state")}
			return &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": {"application/octet-stream"}}, Body: io.NopCloser(body)}, nil
		}}.client(t, Config{Servers: []string{"a:1"}})
		file, err := api.Snapshot(t.Context(), Linearizable)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		for _, want := range "state" {
			time.Sleep(time.Minute)
			one := make([]byte, 1)
			if _, err := io.ReadFull(file, one); err != nil || rune(one[0]) != want {
				t.Fatalf("reading one byte returned %q, %v; want %q", one, err, want)
			}
		}
	})
}

// untilCancelled is a response body that fails once the request's context has ended, like the body of a
// real transport.
type untilCancelled struct {
	err func() error
	io.Reader
}

func (b *untilCancelled) Read(p []byte) (int, error) {
	if err := b.err(); err != nil {
		return 0, err
	}
	return b.Reader.Read(p)
}

// If no server responds, a call ends at Config.Timeout, even if the timeout of a single attempt is
// longer.
func TestAPI_Timeout_LimitsAllAttempts(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *API) error{
		"backup": func(t *testing.T, api *API) error { _, err := api.Snapshot(t.Context(), Linearizable); return err },
		"status": func(t *testing.T, api *API) error { _, err := api.Status(t.Context(), "a:1"); return err },
		"read":   func(t *testing.T, api *API) error { _, err := api.Lease(t.Context(), "x", ""); return err },
		"write": func(t *testing.T, api *API) error {
			_, err := api.PutRegister(t.Context(), "x", wire.WriteRequest{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const timeout = 100 * time.Millisecond
				api := network{"a:1": hang, "b:2": hang}.client(t, Config{Servers: []string{"a:1", "b:2"}, Timeout: timeout})
				begun := time.Now()
				err := call(t, api)
				if took := time.Since(begun); took > timeout || !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrUnknown) {
					t.Errorf("the call returned %v after %v, want ErrUnavailable or ErrUnknown within %v", err, took, timeout)
				}
			})
		})
	}
}
