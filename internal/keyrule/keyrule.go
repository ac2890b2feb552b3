// Package keyrule decides to which servers an API key may be sent. The Go client, the commands and the
// gateway all follow this rule, which docs/operate/security.md shows as a table.
package keyrule

import (
	"fmt"
	"strings"

	"leasehold/internal/loopback"
	"leasehold/internal/redact"
	"leasehold/internal/utf8text"
)

// Check returns an error if an API key would reach one of the servers unencrypted by mistake. Each server is
// written as the user gave it. A server without a scheme uses TLS if there is a CA, or if the first server does.
func Check(servers []string, hasCA bool) error {
	defaultsToTLS := hasCA
	for i, server := range servers {
		scheme, address := split(server)
		if i == 0 && scheme == "https" {
			defaultsToTLS = true
		}
		usesTLS := scheme == "https" || scheme == "" && defaultsToTLS
		switch {
		case usesTLS || loopback.Is(address):
		case hasCA:
			return fmt.Errorf("requests, and any API key, would be sent to http://%s without TLS, although a CA is set; "+
				"if that server has no TLS, use no key and no CA (LEASEHOLD_KEY, LEASEHOLD_CA), "+
				"and otherwise remove http:// before each address", redact.Address(address))
		case scheme == "":
			return fmt.Errorf("the API key would be sent to %s without TLS; use no key (LEASEHOLD_KEY) if that server needs none, "+
				"set the CA (--ca, LEASEHOLD_CA or Config.TLS) if it has TLS, "+
				"or write http:// before each address to send the key unencrypted", redact.Address(address))
		}
	}
	return nil
}

// split returns the scheme of a server in lowercase, or "" if it has none, and its host:port.
func split(server string) (scheme, address string) {
	server, _ = utf8text.Value(server) // package client refuses a server that cannot be decoded
	scheme, rest, found := strings.Cut(server, "://")
	if !found {
		scheme, rest = "", server
	}
	address, _, _ = strings.Cut(rest, "/")
	return strings.ToLower(scheme), address
}
