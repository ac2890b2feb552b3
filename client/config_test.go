package client

import (
	"errors"
	"testing"
	"time"

	"leasehold/internal/utf8text"
)

// A server is a host and a port, with an optional scheme. A path, a query or credentials are rejected.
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
