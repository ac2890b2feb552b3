package stopwatch

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"leasehold/client"
)

// A follower that has not applied the first entries knows neither the ID nor the latest members of its cluster.
func TestNew_AtANewFollower_LearnsTheClusterFromTheLeader(t *testing.T) {
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Leasehold-Node", "n1")
		w.Header().Set(clusterHeader, "c1")
		switch r.URL.Path {
		case "/v1/renew":
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusGone)
			fmt.Fprint(w, `{"status":410,"code":"lease_lost"}`)
		case "/v1/cluster":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"cluster_id":"c1","members":[{"id":"n1","address":%q}]}`, r.Host)
		}
	}))
	defer leader.Close()
	follower := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Leasehold-Node", "n2")
		switch r.URL.Path {
		case "/v1/renew":
			http.Redirect(w, r, leader.URL+r.URL.Path, http.StatusTemporaryRedirect)
		case "/v1/cluster":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"cluster_id":"","members":[]}`)
		}
	}))
	defer follower.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cfg := client.Config{Servers: []string{follower.URL}}
	api, err := client.NewAPI(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	w, err := New(ctx, api, Config{Client: cfg})
	if err != nil {
		t.Fatalf("New at the follower failed: %v", err)
	}
	if w.cluster != "c1" || w.urls["n1"] != leader.URL {
		t.Errorf("New found the cluster %q with the members %v, want c1 with n1 at %s", w.cluster, w.urls, leader.URL)
	}
}
