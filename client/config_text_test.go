package client

import (
	"errors"
	"testing"

	"leasehold/utf8text"
)

func TestConfig_KeyMayBeTheContentsOfAFile(t *testing.T) {
	api, err := NewAPI(Config{Servers: []string{"n1:1"}, Key: "\ufeffnightly.SECRET\r\n"})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	if key := *api.key.Load(); key != "nightly.SECRET" {
		t.Errorf("the key that is sent is %q", key)
	}
	if _, err := NewAPI(Config{Servers: []string{"n1:1"}, Key: "\xff\xfen\x00"}); !errors.Is(err, utf8text.ErrUTF16) {
		t.Errorf("UTF-16: got %v", err)
	}
}

func TestConfig_ServerMayComeFromAFile(t *testing.T) {
	const server = "\ufeffhttps://n1:1\r\n"
	if base, err := parseServer(server, "http"); err != nil || base != "https://n1:1" {
		t.Errorf("got %q, %v", base, err)
	}
	if scheme := (Config{Servers: []string{server}}).scheme(); scheme != "https" {
		t.Errorf("the other nodes are reached by %s", scheme)
	}
}
