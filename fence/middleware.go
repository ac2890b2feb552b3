package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"
)

// The headers of a fenced request.
const (
	// TokenHeader contains the fencing token as a decimal number.
	TokenHeader = "Fencing-Token"
	// ClusterHeader contains the ID of the cluster that issued the token.
	ClusterHeader = "Fencing-Cluster"
)

// Config configures a [Middleware].
type Config struct {
	// Guard keeps the marks. Middlewares that protect the same resources must share one Guard.
	Guard *Guard
	// Resource returns the name of the resource that a request accesses. It must return the same name
	// for all requests that can conflict. An empty name is treated as a server error. Note that
	// Request.PathValue returns "" if the middleware wraps the ServeMux instead of a handler inside
	// it.
	Resource func(*http.Request) string
	// AllowMissing passes requests without a token to the handler, without any check or wait. A
	// single such request can overwrite fenced writes, so use this option only while clients are being
	// updated to send tokens, or for reads that need no lease. A holder must send its token, or the
	// generation of its slot, with reads too: an unchecked read can overlap with a write, and does not
	// fence out an earlier writer.
	AllowMissing bool
	// ClusterID pins the cluster: a request is refused unless [ClusterHeader] contains this ID. If
	// ClusterID is empty, tokens are compared regardless of their cluster.
	ClusterID string
	// MaxWait is how long a request may wait for writes with older tokens to finish. It does not limit
	// the request's own calls of LoadMark and SaveMark.
	MaxWait time.Duration
}

// DefaultConfig returns a Config with a new guard and a MaxWait of 10 seconds. The caller must set
// Resource, and either replace the guard by the result of [OpenGuard] or say where it keeps its marks.
func DefaultConfig() Config {
	return Config{Guard: new(Guard), MaxWait: 10 * time.Second}
}

// Validate returns an error if a required field is missing or invalid.
func (c Config) Validate() error {
	switch {
	case c.Guard == nil:
		return errors.New("fence: Guard is nil")
	case c.Resource == nil:
		return errors.New("fence: Resource is nil; set it to a function that names the resource of a request")
	case c.MaxWait <= 0:
		return fmt.Errorf("fence: invalid MaxWait %v: must be positive", c.MaxWait)
	}
	return c.Guard.validate()
}

// Middleware returns a wrapper for HTTP handlers that read or write a resource. It gives the same
// guarantee as [Guard.Do]: a request reaches the handler only if its token is at least the highest
// token that the resource has seen, and no older write is in progress while the handler runs. The
// write must be complete when the handler returns, so do not put an http.TimeoutHandler between the
// middleware and the handler: it returns while the handler is still running.
//
// If a newer token arrives while the handler runs, the request's context is canceled with a
// [*StaleError] as its cause, and reading the request body fails. Interrupting a blocked read
// requires a ResponseWriter that http.ResponseController supports. An http.TimeoutHandler around
// the middleware prevents that, and so does any wrapper without an Unwrap method. A client that is
// paused while it sends its body then delays the newer requests. A handler that is blocked in
// sending its response, because the client does not read, is interrupted only by the server's
// WriteTimeout.
//
// The middleware sets "Cache-Control: no-store" before it calls the handler, because a read that a
// cache serves would skip the check.
//
// Middlewares for different resources, such as a bucket and an object, can wrap the same handler.
//
// If the middleware refuses a request, it does not call the handler. It responds with problem
// details (RFC 9457) that contain one of these codes:
//
//	400 invalid_argument     the token header is invalid or appears more than once
//	412 stale_token          the resource has seen a higher token, given in highest_token
//	412 wrong_cluster        the token is not from the pinned cluster
//	428 token_required       the request has no token
//	429 too_many_resources   the guard is full; known resources are not affected
//	503 busy                 an older write did not finish within MaxWait; retry
//	503 storage_failed       the mark could not be loaded or saved; log/slog gets the cause; retry
//	500 no_resource          Config.Resource returned an empty name
func Middleware(c Config) (func(http.Handler) http.Handler, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler { return &fenced{c, next} }, nil
}

// fenced is a handler that checks the token of a request before it calls next.
type fenced struct {
	config Config
	next   http.Handler
}

var _ http.Handler = (*fenced)(nil)

func (f *fenced) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if len(r.Header.Values(TokenHeader)) == 0 && f.config.AllowMissing {
		f.next.ServeHTTP(w, r)
		return
	}
	resource, token, err := f.parseRequest(r)
	if err != nil {
		f.writeProblem(w, err)
		return
	}
	ctx, cancel := context.WithCancelCause(withToken(r.Context(), token))
	defer cancel(nil)
	// Only this guard ends overtaken. In contrast, ctx can end earlier and with any cause, such as the
	// StaleError of an outer middleware.
	overtaken, overtake := context.WithCancel(context.Background())
	defer overtake()
	b := &body{ReadCloser: r.Body, writer: w, client: r.Context()}
	leave, err := f.enter(ctx, resource, token, func(cause error) {
		b.failReads(cause) // first, so that reads already fail when the handler sees the cancellation
		cancel(cause)
		overtake()
	})
	if err != nil {
		f.writeProblem(w, err)
		return
	}
	defer leave()
	w.Header().Set("Cache-Control", "no-store")
	if r.Body == nil || r.Body == http.NoBody {
		f.next.ServeHTTP(w, r.WithContext(ctx))
		return
	}
	r = r.WithContext(ctx)
	r.Body = b
	stop := interruptWhenStale(overtaken, b)
	defer stop()
	f.next.ServeHTTP(w, r)
	stop()
	if b.connMustClose() {
		panic(http.ErrAbortHandler) // closes the connection, so that the deadline affects no later request
	}
}

// enter calls Guard.enter with a timeout of MaxWait. The timeout limits only the wait for older
// writes, not the handler.
func (f *fenced) enter(ctx context.Context, resource string, token uint64, cancel context.CancelCauseFunc) (leave func(), err error) {
	ctx, done := context.WithTimeout(ctx, f.config.MaxWait)
	defer done()
	leave, err = f.config.Guard.enter(ctx, resource, token, cancel)
	if errors.Is(err, errStorage) {
		slog.ErrorContext(ctx, "fence: refused a request", "error", err)
		return nil, errStorage // the cause is not for the client, because it may name files or servers
	}
	if stale, ok := context.Cause(ctx).(*StaleError); ok && stale.Token == token && errors.Is(err, ErrBusy) {
		return nil, stale // an outer middleware has ended the wait, and would refuse a retry with this token
	}
	return leave, err
}

// interruptWhenStale interrupts a blocked read of b when overtaken ends. The caller must
// call stop before it finishes the request. Otherwise a late interruption could overwrite the
// deadline that net/http sets for the next request on the connection.
func interruptWhenStale(overtaken context.Context, b *body) (stop func()) {
	done := make(chan struct{})
	detach := context.AfterFunc(overtaken, func() {
		defer close(done)
		b.interruptRead()
	})
	return sync.OnceFunc(func() {
		if !detach() {
			<-done
		}
	})
}

// parseRequest extracts the resource name and the token from a request, and checks the cluster ID.
func (f *fenced) parseRequest(r *http.Request) (resource string, token uint64, err error) {
	switch values := r.Header.Values(TokenHeader); len(values) {
	case 0:
		return "", 0, errMissing
	case 1:
		if token, err = ParseToken(values[0]); err != nil {
			return "", 0, err
		}
	default:
		return "", 0, fmt.Errorf("%w: the header appears %d times", ErrToken, len(values))
	}
	if resource = f.config.Resource(r); resource == "" {
		return "", 0, errNoResource
	}
	// Header.Get would return the first value and hide a second, conflicting value.
	values := r.Header.Values(ClusterHeader)
	if pinned := f.config.ClusterID; pinned != "" && (len(values) != 1 || values[0] != pinned) {
		e := &ClusterError{Resource: resource, Pinned: pinned}
		if len(values) > 0 {
			e.ClusterID = truncate(values[0])
		}
		return "", 0, e
	}
	return resource, token, nil
}
