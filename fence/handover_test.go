package fence_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"leasehold/fence"
)

// The former holder (token 33) writes between the read and the write of the new holder (token 34).
// Its write is refused only if the service still knows the token of the read. Otherwise the write is
// accepted and then overwritten.
func TestMiddleware_FormerHolderWritesBetweenReadAndWrite(t *testing.T) {
	for _, test := range []struct {
		name                         string
		fenceRead, inMemory, restart bool
		want                         int // status of the former holder's write
	}{
		{name: "fenced read", fenceRead: true, want: 412},
		{name: "restart after a fenced read", fenceRead: true, restart: true, want: 412},
		{name: "unfenced read", want: 200},
		{name: "restart after a fenced read, marks in memory", fenceRead: true, inMemory: true, restart: true, want: 200},
	} {
		t.Run(test.name, func(t *testing.T) {
			value, marks := "initial", newDisk() // both survive a restart
			start := func() http.Handler {
				c := fence.DefaultConfig()
				c.AllowMissing = !test.fenceRead
				c.Guard = marks.guard()
				if test.inMemory {
					c.Guard = &fence.Guard{InMemory: true}
				}
				return wrap(t, c, func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPut {
						value = r.Header.Get("Value")
					}
					w.Header().Set("Value", value)
				})
			}
			service := start()
			request, read := httptest.NewRequest(http.MethodGet, "/doc", nil), httptest.NewRecorder()
			if test.fenceRead {
				fence.SetHeader(request.Header, 34, "")
			}
			service.ServeHTTP(read, request)
			if test.restart {
				service = start()
			}
			if late := put(service, "/doc", fence.TokenHeader, "33", "Value", "initial, alice"); late.Code != test.want {
				t.Errorf("the former holder's write returned %d, want %d", late.Code, test.want)
			}
			write := put(service, "/doc", fence.TokenHeader, "34", "Value", read.Header().Get("Value")+", bob")
			if want := "initial, bob"; write.Code != http.StatusOK || value != want {
				t.Errorf("the new holder's write returned %d and left %q, want 200 and %q", write.Code, value, want)
			}
		})
	}
}
