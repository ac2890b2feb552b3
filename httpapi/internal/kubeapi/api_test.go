package kubeapi_test

import (
	"testing"

	"leasehold/httpapi"
)

// newServer returns a server with the default configuration. The tests reach the handlers through
// it, as a client does.
func newServer(t *testing.T, b httpapi.Backend) *httpapi.Server {
	t.Helper()
	cfg := httpapi.DefaultConfig()
	cfg.Backend = b
	cfg.Insecure = true // package httptest uses the public name example.com
	s, err := httpapi.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
