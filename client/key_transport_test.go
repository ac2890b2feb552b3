package client

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestKey_NeedsTLSOrLoopbackOrAnExplicitScheme(t *testing.T) {
	for _, c := range []struct {
		servers string
		tls     *tls.Config
		refusal string
	}{
		{servers: "127.0.0.1:1 127.9.9.9:1 LocalHost:1 [::1]:1 localhost:1/nodes/n1"},
		{servers: "http://a:1 HTTP://b:1 https://c:1"},
		{servers: "https://a:1 b:1"},
		{servers: "a:1 http://127.0.0.1:1", tls: new(tls.Config)},
		{servers: "a:1", refusal: "a:1 without TLS; use no key"},
		{servers: "127.0.0.1:1 10.0.0.1:1", refusal: "10.0.0.1:1 without TLS; use no key"},
		{servers: "http://a:1 b:1", refusal: "b:1 without TLS; use no key"},
		{servers: "a:1 https://b:1", refusal: "a:1 without TLS; use no key"},
		{servers: "localhost.example:1", refusal: "without TLS"},
		{servers: "127.0.0.1.example:1", refusal: "without TLS"},
		{servers: "a:1/nodes/localhost:1", refusal: "without TLS"},
		{servers: "a:1 http://b:1", tls: new(tls.Config), refusal: "use no key and no CA"},
	} {
		cfg := Config{Servers: strings.Fields(c.servers), TLS: c.tls}
		api, err := NewAPI(cfg)
		if err != nil {
			t.Fatalf("%s without a key: %v", c.servers, err)
		}
		cfg.Key = "secret"
		_, errOfNew := NewAPI(cfg)
		for call, err := range map[string]error{"NewAPI": errOfNew, "Validate": cfg.Validate(), "SetKey": api.SetKey("secret")} {
			if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%s with %s returned %v, want the refusal %q", call, c.servers, err, c.refusal)
			}
		}
		if c.refusal != "" && *api.key.Load() != "" {
			t.Errorf("with %s, SetKey has stored the key that it refused", c.servers)
		}
	}
}

// failingTransport fails the test if a request is sent.
type failingTransport struct{ t *testing.T }

func (f failingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	f.t.Errorf("a request was sent to %s", r.URL)
	return nil, http.ErrNotSupported
}

func TestKey_IsNotSentWithoutTLSToAServerThatACallNames(t *testing.T) {
	api, err := NewAPI(Config{Servers: []string{"127.0.0.1:1"}, Key: "secret", HTTPClient: &http.Client{Transport: failingTransport{t}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := api.Status(t.Context(), "other:1"); !strings.Contains(fmt.Sprint(err), "other:1 without TLS; use no key") {
		t.Errorf("Status returned %v, want a refusal with its remedy", err)
	}
}

func TestKey_IsNotShownByAConfigOrItsError(t *testing.T) {
	const key = "app.SECRETSECRETSECRETSECRET22"
	for _, server := range []string{"https://app:SECRET@a:1", "a:1?key=SECRET", "a:1/" + key, key} {
		cfg := Config{Servers: []string{server}, Key: "SECRET", Holder: "alice"}
		shown := fmt.Sprintf("%v %+v %#v %v %v", cfg, cfg, cfg, &cfg, cfg.Validate())
		if strings.Contains(shown, "SECRET") || !strings.Contains(shown, "Holder:alice") {
			t.Errorf("the configuration and its error are shown as %s; want all fields, but no key", shown)
		}
	}
}
