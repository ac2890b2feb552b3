package clients_test

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"leasehold/client"
)

// inPinnedBash is like inBash, but also sets LEASEHOLD_CLUSTER_ID. The job prints "ran".
func inPinnedBash(t *testing.T, clusterID string, servers ...string) *interactive {
	t.Helper()
	env := []string{serversVariable + "=" + strings.Join(servers, ","), "LEASEHOLD_CLUSTER_ID=" + clusterID}
	return startInteractive(t, env, "sh", "-c", "exec ./lease.sh jobs/a 60 echo ran 2>&1")
}

func (c cluster) id(t *testing.T) string {
	t.Helper()
	l, err := c.API.Lease(t.Context(), "any", client.Linearizable)
	check(t, err)
	return l.ClusterID
}

// forbiddenProxy returns the URL of a proxy that drops X-Leasehold-Cluster from requests. The test
// fails if the proxy receives anything but a health check.
func forbiddenProxy(t *testing.T, s cluster) string {
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	return fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			t.Errorf("the other cluster has received %s, want only /livez", r.URL.Path)
		}
		r.Header.Del("X-Leasehold-Cluster")
		node.ServeHTTP(w, r)
	})
}

// redirector returns the URL of a server that acts as a follower in the given cluster.
func redirector(t *testing.T, clusterID, leader string) string {
	return fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Leasehold-Cluster", clusterID)
		if r.URL.Path == "/livez" {
			return
		}
		if got := r.Header.Get("X-Leasehold-Cluster"); got != clusterID {
			t.Errorf("%s is for the cluster %q, want %q", r.URL.Path, got, clusterID)
		}
		http.Redirect(w, r, leader+r.URL.Path+"?via=n2", http.StatusTemporaryRedirect)
	})
}

// The script passes over a node of another cluster, and over a redirect to such a node.
func TestClients_BashUsesOnlyThePinnedCluster(t *testing.T) {
	t.Parallel()
	own, other := startCluster(t, 1), forbiddenProxy(t, startCluster(t, 1))
	id := own.id(t)
	for _, first := range []string{other, redirector(t, id, other)} {
		c := inPinnedBash(t, "\ufeff "+id+"\r\n", first, redirector(t, id, "http://"+own.address))
		c.expectOutput(t, "ran")
		c.expectExit(t, exitDone)
		own.wasReleased(t, "jobs/a")
	}
}

// On a slow link, a check before each renewal would use up the time of that renewal.
func TestClients_BashRenewsAtAnotherServerWithoutACheck(t *testing.T) {
	t.Parallel()
	own := startCluster(t, 1)
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: own.address})
	first := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/renew" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		node.ServeHTTP(w, r)
	})
	second := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/livez" {
			t.Error("the script has checked the cluster before a renewal")
		}
		node.ServeHTTP(w, r)
	})
	c := inPinnedBash(t, own.id(t), first, second)
	c.expectOutput(t, "ran")
	c.expectExit(t, exitDone)
	own.wasReleased(t, "jobs/a")
}

// The message names both variables, even if the last server has failed for another reason.
func TestClients_BashNamesTheOtherCluster(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := startCluster(t, 1)
	c := inPinnedBash(t, "mine", forbiddenProxy(t, s), unusedAddress(t))
	c.expectOutput(t, "lease.sh: no server returned a valid response; the node belongs to cluster "+s.id(t)+
		", but LEASEHOLD_CLUSTER_ID names cluster mine; set LEASEHOLD_SERVER ")
	c.expectExit(t, exitUnavailable)
}

func TestClients_BashRefusesTheDefaultServerWithAnotherBasePort(t *testing.T) {
	t.Parallel()
	const port = "LEASEHOLD_BASE_PORT=9000"
	// The function replaces curl, so that a faulty script cannot reach the developer's own cluster.
	c := startInteractive(t, []string{port}, "bash", "-c", "curl() { false; }; . ./lease.sh jobs/a 60 echo ran 2>&1")
	if rest := c.expectOutput(t, "lease.sh: LEASEHOLD_BASE_PORT is not 8000"); !strings.Contains(rest, "set LEASEHOLD_SERVER") {
		t.Errorf("the message ends with %q, want the advice to set LEASEHOLD_SERVER", rest)
	}
	c.expectExit(t, exitUsage)

	env := []string{port, serversVariable + "=" + startCluster(t, 1).address}
	c = startInteractive(t, env, "sh", "-c", "exec ./lease.sh jobs/a 60 echo ran")
	c.expectOutput(t, "ran")
	c.expectExit(t, exitDone)
}
