package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/textproto"
	"strings"

	"leasehold/cluster"
	"leasehold/cluster/keys"
	"leasehold/httpapi/wire"
	"leasehold/internal/utf8text"
)

var (
	errUnauthenticated = errors.New("this node requires an API key")
	errNotAllowed      = errors.New("the API key does not allow this request")
	// errKeyRemoved is the cause of a request context that was canceled because the request's API
	// key was removed.
	errKeyRemoved = fmt.Errorf("%w, and this request's key was removed while the request was in flight", errUnauthenticated)
)

// authorize looks up the request's API key and checks that the key has the needed role. The handler
// checks the name of the lease or register later, with [call.checkWrite].
func (s *Server) authorize(c *call, needed keys.Role) error {
	if s.keys == nil || needed == keys.Public {
		return nil
	}
	secret, err := c.sentKey()
	if err != nil {
		return err
	}
	if c.key = s.keys.Ring().Find(secret); c.key == nil {
		return fmt.Errorf("%w, and the key that was sent is unknown", errUnauthenticated)
	}
	if c.key.Role < needed {
		return fmt.Errorf("%w: key %s has the permission %q, but this endpoint needs the role %s", errNotAllowed, c.key.Name, c.key.May(), needed)
	}
	return nil
}

// sentKey returns the API key that the client has sent.
func (c *call) sentKey() (string, error) {
	if secret := c.r.Header.Get(wire.KeyHeader); secret != "" {
		return secret, nil
	}
	scheme, secret, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	if strings.EqualFold(scheme, "Bearer") && secret != "" {
		return textproto.TrimString(secret), nil
	}
	if from, redirected := c.query[via]; redirected {
		return "", fmt.Errorf("%w, and the key was lost in the redirect from %s; send the key in the header %s", errUnauthenticated, utf8text.Clip(from), wire.KeyHeader)
	}
	return "", fmt.Errorf("%w; send the key in the header %s", errUnauthenticated, wire.KeyHeader)
}

// checkWrite returns an error if the request's API key may not write to the named lease or
// register.
func (c *call) checkWrite(name string) error {
	if c.key == nil || c.key.MayWrite(name) {
		return nil
	}
	return fmt.Errorf("%w: key %s has the permission %q, which does not cover the name %s", errNotAllowed, c.key.Name, c.key.May(), name)
}

// cancelOnKeyRemoval cancels the request's context when its API key is removed. Handlers call it
// for requests that can last a long time.
func (c *call) cancelOnKeyRemoval() {
	if c.key == nil {
		return
	}
	ctx, cancel := context.WithCancelCause(c.r.Context())
	stop := context.AfterFunc(c.key.InForce(), func() { cancel(errKeyRemoved) })
	context.AfterFunc(ctx, func() { stop() }) // net/http cancels ctx when the request ends
	c.r = c.r.WithContext(ctx)
}

// keyRemoved reports whether err was caused by the removal of the request's API key.
func (c *call) keyRemoved(err error) bool {
	return errors.Is(err, context.Canceled) && !as[*cluster.Unknown](err) && errors.Is(context.Cause(c.r.Context()), errKeyRemoved)
}

// logAdmin writes one log line for each admin call, so that operators can find out later who did
// what. It skips redirected calls, because the leader logs them. A call that found the node unavailable
// has had no effect, and clients retry it. It is a warning, so that the log can omit the repeats.
func (s *Server) logAdmin(c *call, resp response, err error) {
	if as[*cluster.NotLeader](err) {
		return
	}
	line := []any{"call", c.r.Method + " " + c.r.URL.Path}
	if c.r.Method == http.MethodPost {
		line[1] = strings.TrimPrefix(c.r.URL.Path, "/v1/")
	}
	if c.key != nil {
		line = append(line, "key", c.key.Name)
	}
	from, _, splitErr := net.SplitHostPort(c.r.RemoteAddr)
	if splitErr != nil {
		from = c.r.RemoteAddr
	}
	line = append(append(line, "from", from), c.notes...)
	switch {
	case err != nil:
		line = append(line, "error", err)
	case resp.at != position{}:
		line = append(line, "index", resp.at.index)
	}
	switch {
	case c.routine:
		s.log.Debug("admin", line...)
	case as[*cluster.Unavailable](err) && !as[*cluster.Unknown](err):
		s.log.Warn("admin", line...)
	default:
		s.log.Info("admin", line...)
	}
}
