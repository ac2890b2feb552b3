// Package keyrule decides to which servers an API key may be sent. The Go client, the commands and the
// gateway all follow this rule, which docs/operate/security.md shows as a table.
package keyrule

import (
	"fmt"

	"leasehold/internal/loopback"
	"leasehold/internal/redact"
	"leasehold/internal/serveraddr"
)

// Check returns an error if an API key would reach one of the servers unencrypted by mistake.
func Check(servers []serveraddr.Server, hasCA bool) error {
	for _, server := range servers {
		switch {
		case server.Scheme == "https" || loopback.Is(server.Address):
		case hasCA:
			return fmt.Errorf("requests, and any API key, would be sent to http://%s without TLS, although a CA is set; "+
				"if that server has no TLS, use no key and no CA (LEASEHOLD_KEY, LEASEHOLD_CA), "+
				"and otherwise remove http:// before each address", redact.Address(server.Address))
		case !server.SchemeGiven:
			return fmt.Errorf("the API key would be sent to %s without TLS; use no key (LEASEHOLD_KEY) if that server needs none, "+
				"set the CA (--ca, LEASEHOLD_CA or Config.TLS) if it has TLS, "+
				"or write http:// before each address to send the key unencrypted", redact.Address(server.Address))
		}
	}
	return nil
}
