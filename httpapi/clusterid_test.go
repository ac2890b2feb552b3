package httpapi

import (
	"net/http/httptest"
	"strings"
	"testing"

	"leasehold/cluster"
)

// A node serves those who ask its own cluster, or none in particular, and does nothing for
// the others. Every answer names the cluster.
func TestServer_OtherCluster(t *testing.T) {
	for _, tc := range []struct {
		own, asked string
		status     int
	}{
		{"c1", "", 200},
		{"c1", "c1", 200},
		{"c1", "c2", 421},
		{"", "c2", 200}, // it has none yet, and its backend refuses what needs one
	} {
		b := newFake()
		b.members = cluster.Members{ClusterID: tc.own, LifeID: strings.ToUpper(tc.own)}
		r := httptest.NewRequest("POST", "/v1/acquire", strings.NewReader(acquireBody))
		r.Header.Set(clusterHeader, tc.asked)
		w := recorded(newServer(t, b), r)
		if w.Code != tc.status || w.Header().Get(clusterHeader) != tc.own || (len(b.calls) == 0) != (tc.status == 421) {
			t.Errorf("%+v: got %d of cluster %q, the backend was asked %d times", tc, w.Code, w.Header().Get(clusterHeader), len(b.calls))
		}
		if got := w.Header().Get(lifeHeader); got != b.members.LifeID {
			t.Errorf("%+v: the response names the life %q", tc, got)
		}
		if tc.status == 421 {
			if p := problemIn(t, w); p.Code != "other_cluster" || !strings.Contains(p.Detail, "cluster c1") || !strings.Contains(p.Detail, "cluster c2") {
				t.Errorf("%+v: got %+v", tc, p)
			}
		}
	}
}
