package client

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"leasehold/lease"
	"leasehold/utf8text"
)

const (
	// DefaultTimeout of one call. It is longer than a failover with the default
	// timeouts of a server takes, so that a call survives one.
	DefaultTimeout = 10 * time.Second
	// DefaultTryTimeout of one try. A server gives up on a request after 2 s, so
	// one that has said nothing for longer is paused or cut off.
	DefaultTryTimeout = 3 * time.Second
)

// Config of a [Client] or an [API].
type Config struct {
	// Servers of one cluster to ask, each as host:port, http://host:port or
	// https://host:port, in any order. One is enough to find the others' leader; all of them keep the
	// client working when that one is down.
	//
	// If a name has several IP addresses, each counts as a server, unless HTTPClient is set.
	Servers []string
	// ClusterID, if set, is the only cluster that the client uses, from its first request on. Calls
	// fail with [ErrUnavailable] while no server belongs to it.
	ClusterID string
	// DisableDiscovery restricts the client to Servers: it does not learn the other members, and
	// follows no redirect to any other address. Servers must then lead to every node that may
	// become the leader, directly or through a load balancer.
	DisableDiscovery bool
	// HTTPClient carries the requests. Nil means one of the client's own, which
	// keeps connections open. Its redirect policy is not used, and its Timeout bounds a
	// try, as TryTimeout does: no wait and no watch.
	HTTPClient *http.Client
	// Timeout of one call with all its tries. 0 means [DefaultTimeout]. It begins when the
	// client has the IP address of a server, for which it also waits at most this long.
	Timeout time.Duration
	// TryTimeout of one try at one server, so that a server that takes a request
	// and never answers does not use up the whole call. 0 means
	// [DefaultTryTimeout].
	TryTimeout time.Duration
	// Holder is what a [Client] calls itself. Empty means [NewHolder]. Two processes
	// must not share one, unless the second is the first one started again, which
	// then takes over with [AcquireOptions.Reclaim].
	Holder string
	// TLS says whom to trust, if the servers speak it: host:port means https then. Not
	// beside an HTTPClient, which has its own.
	TLS *tls.Config
	// Key that is sent with every request, if the servers ask for one. [API.SetKey] replaces it.
	// It may be the contents of a key file: a byte-order mark and surrounding white space are ignored.
	Key string
	// OnError, if set, receives the errors that no call of a [Client] returns: a renewal that
	// failed, a lease that was lost, a wait that no server serves, and an abandoned grant that
	// could not be released. An [API] ignores it.
	//
	// It is called from a goroutine of its own, one error at a time, so it may block or call the
	// client, including Close. While it blocks, the latest 64 errors are kept. Errors from before
	// Close may still be delivered after Close has returned.
	OnError func(error)
}

// Validate says what is wrong with the configuration.
func (c Config) Validate() error {
	if len(c.Servers) == 0 {
		return errors.New("no server is given")
	}
	for _, server := range c.Servers {
		if _, err := parseServer(server, "http"); err != nil {
			return err
		}
	}
	if c.Timeout < 0 {
		return fmt.Errorf("timeout %v is negative", c.Timeout)
	}
	if c.TryTimeout < 0 {
		return fmt.Errorf("try timeout %v is negative", c.TryTimeout)
	}
	if c.TLS != nil && c.HTTPClient != nil {
		return errors.New("TLS and HTTPClient are given: it is the transport of the HTTPClient that has to know whom to trust")
	}
	if _, err := parseKey(c.Key); err != nil {
		return err
	}
	if !isToken(c.ClusterID) {
		return fmt.Errorf("invalid cluster ID %q: must be printable ASCII without spaces", c.ClusterID)
	}
	if c.Holder != "" {
		return lease.CheckHolder(c.Holder)
	}
	return nil
}

// NewHolder returns a holder that no other process has, in the form
// host-pid-random: a name that two of them shared would let each act on the
// other's grants.
func NewHolder() string {
	host, err := os.Hostname()
	if err != nil || lease.CheckHolder(host) != nil || len(host) > 200 {
		host = "unknown"
	}
	return fmt.Sprintf("%s-%d-%s", host, os.Getpid(), strings.ToLower(rand.Text()[:8]))
}

// scheme is what host:port alone stands for. Nodes name each other so, and all speak TLS or
// none.
func (c Config) scheme() string {
	first, _ := parseServer(c.Servers[0], "http") // Validate has checked it
	if c.TLS != nil || strings.HasPrefix(first, "https://") {
		return "https"
	}
	return "http"
}

// parseKey returns the key as it is sent. Its errors do not show the key.
func parseKey(text string) (string, error) {
	key, err := utf8text.Value(text)
	if err != nil {
		return "", fmt.Errorf("the key %w", err)
	}
	if !isToken(key) {
		return "", errors.New("the key has a space or another character that no key has")
	}
	return key, nil
}

// isToken reports whether s has only printable ASCII characters and no space.
func isToken(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}
