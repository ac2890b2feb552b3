package client

import (
	"errors"
	"testing"
	"time"

	"leasehold/internal/utf8text"
)

// A server is a host and a port, with an optional scheme. A path, a query or credentials are rejected.
func TestParseServer(t *testing.T) {
	for _, tt := range []struct{ server, want string }{
		{"127.0.0.1:8001", "http://127.0.0.1:8001"},
		{"localhost:8001", "http://localhost:8001"}, // url.Parse alone takes localhost for a scheme
		{"http://n1.example:80/", "http://n1.example:80"},
		{"https://n1.example:443", "https://n1.example:443"},
		{"[::1]:8001", "http://[::1]:8001"},
		{"[fe80::1%eth0]:8001", "http://[fe80::1%25eth0]:8001"},
		{"[fe80::1%25]:8001", "http://[fe80::1%2525]:8001"},
		{"https://[fe80::1%25eth0]:8001", "https://[fe80::1%25eth0]:8001"},
		{"", ""},
		{"n1", ""},
		{":8001", ""},
		{"n1:", ""},
		{"n1:http", ""},
		{"n1:0", ""},
		{"n1:65536", ""},
		{"ftp://n1:1", ""},
		{"http://n1:1/v1", ""},
		{"http://n1:1?x=1", ""},
		{"http://u:p@n1:1", ""},
		{"n1: 1", ""},
	} {
		got, err := parseServer(tt.server, "http")
		if got != tt.want || (err == nil) != (tt.want != "") {
			t.Errorf("parseServer(%q) = %q, %v; want %q", tt.server, got, err, tt.want)
		}
	}
}

func TestNewAPI_RefusesABadConfig(t *testing.T) {
	for name, config := range map[string]Config{
		"no server":        {},
		"bad server":       {Servers: []string{"n1:1", "n2"}},
		"bad cluster ID":   {Servers: []string{"n1:1"}, ClusterID: "c1\n"},
		"negative timeout": {Servers: []string{"n1:1"}, Timeout: -time.Second},
		"negative try":     {Servers: []string{"n1:1"}, TryTimeout: -time.Second},
	} {
		if _, err := NewAPI(config); err == nil {
			t.Errorf("%s: NewAPI returned no error", name)
		}
	}
}

// A server that is listed twice is contacted only once in each round of attempts.
func TestNewAPI_ServerGivenTwice_IsOneServer(t *testing.T) {
	c, err := NewAPI(Config{Servers: []string{"n1:1", "http://n1:1/", "n2:2"}})
	if err != nil {
		t.Fatal(err)
	}
	if order := c.servers.order(); len(order) != 2 {
		t.Errorf("order %q, want two servers", order)
	}
}

func TestConfig_KeyMayBeTheContentsOfAFile(t *testing.T) {
	api, err := NewAPI(Config{Servers: []string{"http://n1:1"}, Key: "\ufeffnightly.SECRET\r\n"})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	if key := *api.key.Load(); key != "nightly.SECRET" {
		t.Errorf("the key that is sent is %q, want it without the byte order mark and the newline", key)
	}
	if _, err := NewAPI(Config{Servers: []string{"n1:1"}, Key: "\xff\xfen\x00"}); !errors.Is(err, utf8text.ErrUTF16) {
		t.Errorf("NewAPI with a key in UTF-16 returned %v, want ErrUTF16", err)
	}
}

func TestConfig_ServerMayComeFromAFile(t *testing.T) {
	const server = "\ufeffhttps://n1:1\r\n"
	if base, err := parseServer(server, "http"); err != nil || base != "https://n1:1" {
		t.Errorf("parseServer = %q, %v; want https://n1:1", base, err)
	}
	if scheme := (Config{Servers: []string{server}}).scheme(); scheme != "https" {
		t.Errorf("the scheme for other nodes is %s, want https", scheme)
	}
}
