package cli

import (
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"testing"
)

func TestClusterID_CommandsUseThatClusterOnly(t *testing.T) {
	t.Parallel()
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	status, err := s.api(t).Status(t.Context(), s.address)
	if err != nil {
		t.Fatal(err)
	}
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	runUntilTimeout(t, node.ServeHTTP, "acquire", "--cluster-id", "other", "--timeout", "300ms", "jobs/a").expect(t, exitUnavailable, "", status.ClusterID)
	run(t, s.address, "acquire", "--cluster-id", "", "jobs/a").expect(t, exitUsage, "", "leasehold acquire: --cluster-id is empty")
	run(t, s.address, "acquire", "--cluster-id", status.ClusterID, "jobs/a").expect(t, exitDone, "token       4", "")
}
