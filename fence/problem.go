package fence

import (
	"encoding/json"
	"errors"
	"net/http"
)

// Errors that only the middleware reports.
var (
	errMissing    = errors.New("a fencing token is required; send the token of your grant in the header " + TokenHeader)
	errNoResource = errors.New("the server cannot determine which resource this request writes")
)

// problem is the body of an error response. It has the same format as the errors of leasehold's
// API.
type problem struct {
	Type         string `json:"type"`
	Title        string `json:"title"`
	Status       int    `json:"status"`
	Code         string `json:"code"`
	Detail       string `json:"detail"`
	Field        string `json:"field,omitempty"`
	Token        uint64 `json:"token,omitempty"`
	HighestToken uint64 `json:"highest_token,omitempty"`
}

// problemTable maps each error to its status, its code, and advice for the client. The last row is
// also the default for unknown errors. ErrBusy must come first, because it is returned together with
// the cause of the request's context, which may match any other row.
var problemTable = []struct {
	is     error
	status int
	code   string
	advice string
}{
	{ErrBusy, http.StatusServiceUnavailable, "busy", "nothing was written; retry the request"},
	{errStorage, http.StatusServiceUnavailable, "storage_failed", "nothing was written; retry the request"},
	{ErrToken, http.StatusBadRequest, "invalid_argument", ""},
	{ErrStale, http.StatusPreconditionFailed, "stale_token", "nothing was written; stop using this token, because the lease has a newer holder"},
	{ErrCluster, http.StatusPreconditionFailed, "wrong_cluster", "nothing was written"},
	{errMissing, http.StatusPreconditionRequired, "token_required", ""},
	{ErrFull, http.StatusTooManyRequests, "too_many_resources", "nothing was written; only resources that the server already knows can be written"},
	{errNoResource, http.StatusInternalServerError, "no_resource", ""},
}

// writeProblem sends the response for an error from fenced.parseRequest or fenced.enter.
func (f *fenced) writeProblem(w http.ResponseWriter, err error) {
	row := problemTable[len(problemTable)-1]
	for _, r := range problemTable {
		if errors.Is(err, r.is) {
			row = r
			break
		}
	}
	p := problem{Type: "about:blank", Title: http.StatusText(row.status), Status: row.status, Code: row.code, Detail: err.Error()}
	if row.advice != "" {
		p.Detail += "; " + row.advice
	}
	if row.is == ErrStale && f.config.ClusterID == "" { // the service cannot tell the two causes apart
		p.Detail += ", unless the cluster is new; in that case, stop the service, delete the marks of the old cluster, and start it again"
	}
	if row.code == "invalid_argument" {
		p.Field = TokenHeader
	}
	if stale, ok := err.(*StaleError); ok {
		p.Token, p.HighestToken = stale.Token, stale.Highest
	}
	if row.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(row.status)
	_ = json.NewEncoder(w).Encode(p) // fails only if the client has disconnected
}
