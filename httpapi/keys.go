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
	"leasehold/httpapi/wire"
	"leasehold/keys"
	"leasehold/utf8text"
)

var (
	errUnauthenticated = errors.New("this node requires an API key")
	errNotAllowed      = errors.New("the API key does not allow this request")
	// errKeyRemoved is the cause of a context that ended with the key of its request.
	errKeyRemoved = fmt.Errorf("%w, and this request's key was removed while the request was in flight", errUnauthenticated)
)

// authorize finds out whose request it is and whether that one may make such a call. For
// which names it may write, [call.checkWrite] tells once they are known.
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

// sentKey returns the key that came with the request.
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

// checkWrite refuses a write to a lease or register of that name if the key is not for it.
func (c *call) checkWrite(name string) error {
	if c.key == nil || c.key.MayWrite(name) {
		return nil
	}
	return fmt.Errorf("%w: key %s has the permission %q, which does not cover the name %s", errNotAllowed, c.key.Name, c.key.May(), name)
}

// cancelOnKeyRemoval makes a request that may last for long end when its key is taken back.
func (c *call) cancelOnKeyRemoval() {
	if c.key == nil {
		return
	}
	ctx, cancel := context.WithCancelCause(c.r.Context())
	stop := context.AfterFunc(c.key.InForce(), func() { cancel(errKeyRemoved) })
	context.AfterFunc(ctx, func() { stop() }) // with the request, whose context net/http ends
	c.r = c.r.WithContext(ctx)
}

// keyRemoved reports whether err came of the end of the key.
func (c *call) keyRemoved(err error) bool {
	return errors.Is(err, context.Canceled) && !as[*cluster.Unknown](err) && errors.Is(context.Cause(c.r.Context()), errKeyRemoved)
}

// logAdmin leaves one line of each admin call in the log, so that it can be told later who
// did what. A redirect is none: the leader will have the line.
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
	s.log.Info("admin", line...)
}
