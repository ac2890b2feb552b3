package gateway

import (
	"net"
	"net/http"

	"leasehold/httpapi/internal/browser"
	"leasehold/internal/utf8text"
)

// This file keeps the gateway from exposing a cluster or an API key.

// checkBrowser makes the checks of Host and Origin that a node would make. The nodes cannot make
// them, because they do not know the gateway's names.
func (g *gateway) checkBrowser(r *http.Request) error {
	if host := browser.ForeignHost(r, func() []string { return []string{g.cfg.HostName} }); host != "" {
		return refusef(http.StatusForbidden, "forbidden", "a web page sent this request to the host name %s; if that is the name of this machine or your proxy, start the gateway with --allow-host", utf8text.Clip(host))
	}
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
	switch {
	case g.cfg.Insecure:
		return ""
	case g.cfg.HostName != "": // the request's own host name proves nothing, because any client can claim localhost
		return g.cfg.HostName
	}
	return browser.PublicHost(r, g.cfg.serverNames)
}

func (c Config) serverNames() (names []string) {
	for _, address := range c.Servers {
		host, _, _ := net.SplitHostPort(address)
		names = append(names, host)
	}
	return names
}
