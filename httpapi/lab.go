package httpapi

import (
	"net/http"
	"strings"

	"leasehold/cluster"
	"leasehold/faults/lab"
)

// enableLab turns on fault injection. It must be called before the server handles a request.
//
// Two faults affect HTTP responses: drop_reply discards them, and wall_shift changes their Date
// header. enableLab adds both by wrapping s.respond, so the rest of the request path does not know
// about them. The endpoints that start and heal faults are in faults.go.
func (s *Server) enableLab(injector *lab.Injector) {
	s.lab = injector
	respond := s.respond
	s.respond = func(w http.ResponseWriter, c *call, resp response, err error) {
		if dropsReply(injector, c.r, err) {
			panic(http.ErrAbortHandler) // closes the connection
		}
		w.Header().Set("Date", injector.WallTime().UTC().Format(http.TimeFormat))
		respond(w, c, resp, err)
	}
}

// dropsReply reports whether a drop_reply fault discards the response to r, whose handler returned
// err. The fault applies only to requests that this node has executed, and never to the endpoints
// that control faults and processes.
func dropsReply(injector *lab.Injector, r *http.Request, err error) bool {
	if injector.Empty() || !executed(err) || strings.HasPrefix(r.URL.Path, faultsPath) || r.URL.Path == controlPath {
		return false
	}
	isWrite := r.Method != http.MethodGet && r.Method != http.MethodHead
	return injector.DropsReply(r.URL.Path, isWrite)
}

// executed reports whether a request succeeded, or is a write that was proposed to the log.
func executed(err error) bool {
	return err == nil || as[*cluster.Refusal](err) || as[*cluster.Unknown](err)
}
