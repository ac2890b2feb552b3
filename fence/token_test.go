package fence_test

import (
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"leasehold/fence"
)

func TestSetHeader_IsUnderstoodByTheMiddleware(t *testing.T) {
	config := inMemory()
	config.ClusterID = "c1"
	var admitted uint64
	handler := wrap(t, config, func(_ http.ResponseWriter, r *http.Request) { admitted, _ = fence.TokenFrom(r.Context()) })
	r := httptest.NewRequest(http.MethodPut, "/a", nil)
	for _, step := range []struct {
		token    uint64
		cluster  string
		accepted bool
	}{{7, "c1", true}, {8, "", false}, {8, "c2", false}, {math.MaxUint64, "c1", true}} {
		fence.SetHeader(r.Header, step.token, step.cluster)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if (w.Code == http.StatusOK) != step.accepted || (admitted == step.token) != step.accepted {
			t.Errorf("%+v: got status %d, and the handler last saw token %d", step, w.Code, admitted)
		}
	}
}
