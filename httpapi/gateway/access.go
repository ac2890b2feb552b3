package gateway

import (
	"net/http"

	"leasehold/httpapi/internal/browser"
)

// This file keeps the gateway from exposing a cluster or an API key.

// checkOrigin makes the check of Origin that a node would make. The nodes cannot make it, because they do
// not know the gateway's names.
func (g *gateway) checkOrigin(r *http.Request) error {
	if err := g.origins.Check(r); err != nil {
		return refusef(http.StatusForbidden, "forbidden", "a web page from another origin may not change anything (%v); send the request from a program or from the web UI", err)
	}
	return nil
}

// checkKey refuses a request whose API key must not be sent to the nodes. If those nodes require a key,
// the gateway can serve nobody, so it is not ready.
func (g *gateway) checkKey(r *http.Request) error {
	const format = "the gateway must be restarted with other flags before it can pass API keys on: %v"
	switch {
	case g.cfg.KeyRefusal == nil:
	case keyOf(r).isPresent():
		return refusef(http.StatusForbidden, "forbidden", format, g.cfg.KeyRefusal)
	case r.URL.Path == "/readyz" && g.nodes.refusesKey(r):
		return refusef(http.StatusServiceUnavailable, "not_ready", format, g.cfg.KeyRefusal)
	}
	return nil
}

// publishedAs returns the name under which strangers may have sent a request, or "" if the request may reach
// a node without API keys. The node makes that decision, because only it knows whether it has keys now.
func (g *gateway) publishedAs(r *http.Request) string {
	if g.cfg.HostName != "" && !g.cfg.Insecure {
		return g.cfg.HostName // the request's own host name proves nothing, because any client can claim localhost
	}
	return browser.UnknownHost(r, g.cfg.Insecure, func() []string { return []string{g.cfg.HostName, g.cfg.BindHost} })
}
