package kubeapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi"
	"leasehold/httpapi/kube"
	"leasehold/lease"
)

// elector sends one node the requests of client-go's leader election.
type elector struct {
	t  *testing.T
	s  *httpapi.Server
	id string
}

func newElector(t *testing.T, s *httpapi.Server, id string) *elector {
	return &elector{t, s, id}
}

const leasesOfA = "/apis/coordination.k8s.io/v1/namespaces/a/leases"

func (e *elector) request(method, path, body string, status int) kube.Lease {
	e.t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	w := httptest.NewRecorder()
	e.s.ServeHTTP(w, r.WithContext(e.t.Context()))
	if w.Code != status {
		e.t.Fatalf("%s: %s %s: got %d %s, want %d", e.id, method, path, w.Code, w.Body, status)
	}
	var l kube.Lease
	if err := json.Unmarshal(w.Body.Bytes(), &l); err != nil {
		e.t.Fatal(err)
	}
	return l
}

func (e *elector) create(status int) kube.Lease {
	e.t.Helper()
	return e.request("POST", leasesOfA, fmt.Sprintf(`{"metadata":{"name":"b"},"spec":{"holderIdentity":%q,"leaseDurationSeconds":15}}`, e.id), status)
}

func (e *elector) update(l kube.Lease, holder string, status int) kube.Lease {
	e.t.Helper()
	return e.request("PUT", leasesOfA+"/b", fmt.Sprintf(`{"metadata":{"name":"b","uid":%q},"spec":{"holderIdentity":%q,"leaseDurationSeconds":15}}`, l.Metadata.UID, holder), status)
}

func (e *elector) read(status int) kube.Lease {
	e.t.Helper()
	return e.request("GET", leasesOfA+"/b?timeout=5s", "", status)
}

// An elector acquires the lease with POST and renews it with PUT. When the lease expires, another
// elector acquires it with a higher token.
func TestKube_ElectorsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
		first, second := newElector(t, s, "first"), newElector(t, s, "second")
		first.read(404)
		l := first.create(200)
		second.create(409)
		time.Sleep(10 * time.Second)
		if renewed := first.update(l, "first", 200); renewed.Metadata.UID != l.Metadata.UID || renewed.Metadata.ResourceVersion == l.Metadata.ResourceVersion {
			t.Errorf("a renewal returned %+v for %+v, want the same UID and a new resourceVersion", renewed, l)
		}
		second.update(second.read(200), "second", 409)
		time.Sleep(16 * time.Second)
		next := second.create(200)
		if next.Metadata.UID <= l.Metadata.UID || next.Metadata.Annotations[kube.TokenKey] != next.Metadata.UID {
			t.Errorf("got token %s after token %s with the annotations %v, want a higher token that is also in the annotations", next.Metadata.UID, l.Metadata.UID, next.Metadata.Annotations)
		}
		first.update(l, "first", 409)
		time.Sleep(16 * time.Second)
		second.read(404)
		second.update(next, "second", 409)
	})
}

// An elector that was paused and is then canceled tries to release the lease: it sends back its
// successor's Lease with an empty holder. The successor must keep its grant for the full duration,
// even without renewing it.
func TestKube_LateRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := clustertest.New(t, 1, clustertest.Options{}).Leader()
		s := newServer(t, node)
		paused, successor := newElector(t, s, "paused"), newElector(t, s, "successor")
		paused.create(200)
		time.Sleep(16 * time.Second)
		l := successor.create(200)
		if got := paused.update(paused.read(200), "", 200); got.Metadata.ResourceVersion != l.Metadata.ResourceVersion {
			t.Errorf("the release changed %+v to %+v", l, got)
		}
		time.Sleep(14 * time.Second)
		view, _, err := node.Lease(t.Context(), "a/b", cluster.Linearizable)
		if err != nil || view.Lease.State() != lease.Held || view.Lease.Grant.Holder != "successor" {
			t.Errorf("the lease is %+v, %v, want it held by the successor", view.Lease, err)
		}
	})
}

// A list shows the leases whose names have the form NAMESPACE/NAME. DELETE frees a lease, but not
// as a dry run or with a failed precondition.
func TestKube_ListAndDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := clustertest.New(t, 1, clustertest.Options{}).Leader()
		s := newServer(t, node)
		e := newElector(t, s, "e")
		for _, name := range []string{"a/b", "a/c", "z/b", "plain", "a/b/c"} {
			if _, err := node.Acquire(t.Context(), lease.Acquire{Name: name, Holder: "h", TTL: time.Minute, RequestID: "r"}); err != nil {
				t.Fatal(err)
			}
		}
		list := func(query string) string {
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, query, nil))
			var l kube.List
			if err := json.Unmarshal(w.Body.Bytes(), &l); err != nil || w.Code != 200 {
				t.Fatalf("%s: %d %s", query, w.Code, w.Body)
			}
			var names []string
			for _, item := range l.Items {
				names = append(names, item.Metadata.Namespace+"/"+item.Metadata.Name)
			}
			return strings.Join(names, " ")
		}
		for query, want := range map[string]string{
			leasesOfA: "a/b a/c",
			"/apis/coordination.k8s.io/v1/leases?limit=500":                       "a/b a/c z/b",
			"/apis/coordination.k8s.io/v1/leases?fieldSelector=metadata.name%3Db": "a/b z/b",
		} {
			if got := list(query); got != want {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
		e.request("DELETE", leasesOfA+"/b", `{"dryRun":["All"]}`, 400)
		e.request("DELETE", leasesOfA+"/b", `{"preconditions":{"uid":"1"}}`, 409)
		e.request("DELETE", leasesOfA+"/b?dryRun=All", "", 400)
		e.read(200)
		e.request("DELETE", leasesOfA+"/b", "", 200)
		e.read(404)
	})
}

// A watch sends the existing leases, and then each change.
func TestKube_Watch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
		e := newElector(t, s, "e")
		l := e.create(200)
		w := httptest.NewRecorder()
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, leasesOfA+"?watch=true&timeoutSeconds=30", nil))
		}()
		time.Sleep(time.Second)
		e.update(l, "e", 200)
		time.Sleep(20 * time.Second)
		<-done
		var got []string
		for d := json.NewDecoder(w.Body); d.More(); {
			var c struct {
				Type   string
				Object kube.Lease
			}
			if err := d.Decode(&c); err != nil {
				t.Fatal(err)
			}
			got = append(got, c.Type+" "+c.Object.Metadata.Name)
		}
		if want := "ADDED b, MODIFIED b, DELETED b"; strings.Join(got, ", ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	})
}

// A watch that starts with the current state must not use the stale state of an isolated follower.
// It may start there only if the client accepts any state (resourceVersion=0) or resumes from a
// version.
func TestKube_Watch_CutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := clustertest.New(t, 3, clustertest.Options{})
		follower := nodes.Follower()
		s := newServer(t, follower)
		nodes.Isolate(follower.Status().ID)
		newElector(t, newServer(t, nodes.Leader()), "e").create(200)
		for query, begins := range map[string]bool{
			"": false, "&resourceVersion=2&sendInitialEvents=true": false, "&resourceVersion=0": true, "&resourceVersion=2": true,
		} {
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, leasesOfA+"?watch=true&timeoutSeconds=1"+query, nil))
			if got := w.Code == http.StatusOK; got != begins {
				t.Errorf("%q: got %d %s, want the watch to start: %v", query, w.Code, w.Body, begins)
			}
		}
		nodes.Heal()
	})
}

// recordingBackend records the acquires and renewals that reach the node.
type recordingBackend struct {
	*cluster.Node
	commands []lease.Command
}

func (b *recordingBackend) Acquire(ctx context.Context, c lease.Acquire) (cluster.Outcome, error) {
	b.commands = append(b.commands, c)
	return b.Node.Acquire(ctx, c)
}

func (b *recordingBackend) Renew(ctx context.Context, c lease.Renew) (cluster.Outcome, error) {
	b.commands = append(b.commands, c)
	return b.Node.Renew(ctx, c)
}

// An invalid holder is refused before it reaches the node.
func TestKube_BadHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &recordingBackend{Node: clustertest.New(t, 1, clustertest.Options{}).Leader()}
		e := newElector(t, newServer(t, b), "h")
		l := e.create(200)
		for _, holder := range []string{strings.Repeat("h", lease.MaxHolderLen+1), "a\tb"} {
			e.update(l, holder, 400)
		}
		if len(b.commands) != 1 {
			t.Errorf("the node received %+v, want only the first acquire", b.commands)
		}
	})
}

// A duration out of bounds is refused before it reaches the node, even if its milliseconds
// overflow 64 bits.
func TestKube_BadDurations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &recordingBackend{Node: clustertest.New(t, 1, clustertest.Options{}).Leader()}
		e := newElector(t, newServer(t, b), "e")
		for _, seconds := range []string{"-1", "0", "86401", "18446744073709552", "9223372036854775807"} {
			e.request("POST", leasesOfA, `{"metadata":{"name":"b"},"spec":{"holderIdentity":"e","leaseDurationSeconds":`+seconds+`}}`, 400)
		}
		if len(b.commands) != 0 {
			t.Errorf("the node received %+v, want no commands", b.commands)
		}
	})
}
