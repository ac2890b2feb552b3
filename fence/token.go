package fence

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
)

// SetHeader sets the headers that [Middleware] checks, on a request to a fenced resource:
//
//	fence.SetHeader(r.Header, l.Token(), l.ClusterID())
//
// An empty clusterID removes [ClusterHeader]. A resource that pins its cluster refuses such a request.
func SetHeader(h http.Header, token uint64, clusterID string) {
	h.Set(TokenHeader, strconv.FormatUint(token, 10))
	if clusterID == "" {
		h.Del(ClusterHeader)
	} else {
		h.Set(ClusterHeader, clusterID)
	}
}

// ParseToken parses the value of a [TokenHeader]: a decimal number from 1 to 2⁶⁴-1, without a sign
// or leading zeros. Any error wraps [ErrToken].
func ParseToken(s string) (uint64, error) {
	token, err := strconv.ParseUint(s, 10, 64)
	if err != nil || s[0] == '0' {
		return 0, fmt.Errorf("%w: %q; must be a decimal number from 1 to 18446744073709551615", ErrToken, truncate(s))
	}
	return token, nil
}

// truncate shortens client input for use in an error message.
func truncate(s string) string {
	if len(s) > 64 {
		return s[:64] + "…"
	}
	return s
}

type tokenKey struct{}

// withToken returns a context that carries a token.
func withToken(ctx context.Context, token uint64) context.Context {
	return context.WithValue(ctx, tokenKey{}, token)
}

// TokenFrom returns the token that the middleware accepted for a request. The handler can pass the
// token on, for example to a database.
func TokenFrom(ctx context.Context) (token uint64, ok bool) {
	token, ok = ctx.Value(tokenKey{}).(uint64)
	return token, ok
}
