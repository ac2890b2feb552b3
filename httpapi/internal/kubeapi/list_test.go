package kubeapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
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

const allLeases = "/apis/coordination.k8s.io/v1/leases"

// pagedBackend counts the leases that lists read, and calls beforePage for each page.
type pagedBackend struct {
	*cluster.Node
	read       int
	beforePage func()
}

func (b *pagedBackend) Leases(ctx context.Context, q cluster.LeaseQuery, c cluster.Consistency) (cluster.LeasePage, cluster.Read, error) {
	if b.beforePage != nil {
		b.beforePage()
	}
	page, read, err := b.Node.Leases(ctx, q, c)
	b.read += len(page.Leases)
	return page, read, err
}

func serverWithLeases(t *testing.T, names ...string) (*httpapi.Server, *pagedBackend) {
	t.Helper()
	b := &pagedBackend{Node: clustertest.New(t, 1, clustertest.Options{}).Leader()}
	for chunk := range slices.Chunk(names, 500) {
		var commands []lease.Command
		for _, name := range chunk {
			commands = append(commands, lease.Acquire{Name: name, Holder: "h", TTL: time.Hour, RequestID: "r"})
		}
		if _, err := b.Batch(t.Context(), commands); err != nil {
			t.Fatal(err)
		}
	}
	return newServer(t, b), b
}

func numberedNames(namespace string, count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprintf("%s/%04d", namespace, i))
	}
	return names
}

func kubeRequest(s *httpapi.Server, target string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
	return w
}

// listedNames returns the names in a list or a table, and its continue token.
func listedNames(t *testing.T, w *httptest.ResponseRecorder) (names []string, next string) {
	t.Helper()
	var body struct {
		kube.List
		Rows []kube.Row
	}
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != http.StatusOK {
		t.Fatalf("got status %d, %v: %.300s", w.Code, err, w.Body)
	}
	for _, row := range body.Rows {
		body.Items = append(body.Items, row.Object)
	}
	for _, l := range body.Items {
		names = append(names, l.Metadata.Namespace+"/"+l.Metadata.Name)
	}
	return names, body.Metadata.Continue
}

func TestKubeList_SendsEachPageBeforeReadingTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := numberedNames("a", 2500)
		s, b := serverWithLeases(t, want...)
		for _, tt := range []struct{ query, accept string }{{"", ""}, {"", "application/json;as=Table"}, {"?watch=true&timeoutSeconds=1", ""}} {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, leasesOfA+tt.query, nil)
			r.Header.Set("Accept", tt.accept)
			sent := func() int { return strings.Count(w.Body.String(), `"holderIdentity"`) }
			b.read, b.beforePage = 0, func() {
				if sent() != b.read {
					t.Errorf("%+v: %d leases were read and %d sent before the next page, want equal numbers", tt, b.read, sent())
				}
			}
			s.ServeHTTP(w, r)
			if sent() != len(want) {
				t.Errorf("%+v: %d leases were sent, want %d", tt, sent(), len(want))
			}
			if tt.query == "" {
				if got, _ := listedNames(t, w); !slices.Equal(got, want) {
					t.Errorf("%+v: the listed names differ from the names in the lease table", tt)
				}
			}
		}
	})
}

func TestKubeList_ContinuesWithoutGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := slices.Concat(numberedNames("a", 700), numberedNames("c", 700))
		s, _ := serverWithLeases(t, slices.Concat(want, numberedNames("b/nested", 600))...)
		for _, limit := range []int{300, 700, 1000, 1 << 30} {
			var got []string
			for next, more := "", true; more; more = next != "" {
				var page []string
				page, next = listedNames(t, kubeRequest(s, fmt.Sprintf("%s?limit=%d&continue=%s", allLeases, limit, next)))
				if got = append(got, page...); len(page) > min(limit, cluster.MaxPage) || len(got) > len(want) {
					t.Fatalf("limit %d: a page has %d items and the pages so far have %d, which is too many", limit, len(page), len(got))
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("limit %d: got %d names, want each of the %d once", limit, len(got), len(want))
			}
		}
	})
}

func TestKubeList_NameSelectorDoesNotScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := serverWithLeases(t, append(numberedNames("a", 4000), "b/0005", "b/3990")...)
		for _, tt := range []struct {
			path, name, want string
			mostRead         int
		}{
			{leasesOfA, "3990", "a/3990", 1},
			{leasesOfA, "3", "", 1},
			{allLeases, "0005", "a/0005 b/0005", cluster.MaxPage + 2},
			{allLeases, "3990", "a/3990 b/3990", cluster.MaxPage + 12},
		} {
			b.read = 0
			got, _ := listedNames(t, kubeRequest(s, tt.path+"?fieldSelector=metadata.name%3D"+tt.name))
			if strings.Join(got, " ") != tt.want || b.read > tt.mostRead {
				t.Errorf("%+v: got %v after reading %d leases", tt, got, b.read)
			}
		}
	})
}

func TestKubeList_FieldSelectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := serverWithLeases(t, "a/b", "a/c", "a/k=v", "z/b")
		for selector, want := range map[string]string{
			"metadata.name==b":                         "a/b z/b",
			"metadata.name=b,metadata.namespace=z":     "z/b",
			"metadata.name!=b":                         "a/c a/k=v",
			"metadata.namespace!=a":                    "z/b",
			`metadata.name=k\=v`:                       "a/k=v",
			"metadata.name=b,metadata.name=c":          "",
			"metadata.name=":                           "",
			"metadata.namespace==a,metadata.name!=k=v": "a/b a/c",
		} {
			if got, _ := listedNames(t, kubeRequest(s, allLeases+"?fieldSelector="+url.QueryEscape(selector))); strings.Join(got, " ") != want {
				t.Errorf("%s: got %v, want %s", selector, got, want)
			}
		}
	})
}

func TestKube_ParametersAreUnderstoodOrRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := serverWithLeases(t, "a/b")
		for target, want := range map[string]string{
			leasesOfA + "?watch=True&timeoutSeconds=1": `"ADDED"`,
			leasesOfA + "?watch=False":                 `"LeaseList"`,
			leasesOfA + "?resourceVersion=&limit=":     `"LeaseList"`,
			leasesOfA + "?includeObject=Object":        `"LeaseList"`,
			leasesOfA + "/b?includeObject=Object":      `"leaseTransitions":0`,
			"/version?timeout=32s":                     `"gitVersion"`,
		} {
			if w := kubeRequest(s, target); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: got %d %s, want %s", target, w.Code, w.Body, want)
			}
		}
		for _, query := range []string{
			"watch=yes", "allowWatchBookmarks=2", "sendInitialEvents=true", "resourceVersion=x", "resourceVersionMatch=Exact",
			"timeoutSeconds=-1", "timeout=soon", "includeObject=All", "fieldValidation=strict", "continue=a//b", "continue=a/b&watch=1&timeoutSeconds=1",
			"fieldSelector=spec.holderIdentity%3Dh", "fieldSelector=metadata.name", "fieldSelector=metadata.name%3Db,x%3Dy",
		} {
			name, _, _ := strings.Cut(query, "=")
			if w := kubeRequest(s, leasesOfA+"?"+query); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), name) {
				t.Errorf("%s: got %d %s, want a 400 that names the parameter", query, w.Code, w.Body)
			}
		}
		if w := kubeRequest(s, "/api/v1/namespaces/a/events?watch=true"); w.Code != http.StatusBadRequest {
			t.Errorf("a watch of events: got %d %s, want 400", w.Code, w.Body)
		}
	})
}

func TestKubeWatch_FlushesHeadersWithoutAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := serverWithLeases(t, "a/b")
		for _, query := range []string{fmt.Sprint("resourceVersion=", b.Applied().Index), "sendInitialEvents=false"} {
			if w := kubeRequest(s, leasesOfA+"?watch=true&timeoutSeconds=1&"+query); !w.Flushed || w.Body.Len() > 0 {
				t.Errorf("%s: flushed %t, body %s; want only the headers", query, w.Flushed, w.Body)
			}
		}
	})
}
