package client

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

func respondWritten(w http.ResponseWriter) {
	respondJSON(w, http.StatusOK, wire.Write{Name: "config/a", Index: 20, HighestToken: 7})
}

// A write is one PUT request that contains only the fields that the caller has set. A redirect
// preserves the method and the body.
func TestAPI_PutRegister_FollowsARedirect(t *testing.T) {
	leader := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondWritten(w) })
	follower := serve(t, redirectTo(leader))
	got, err := dial(t, follower.URL).PutRegister(t.Context(), "config/a", wire.WriteRequest{Value: "<v>", Token: 7, Lease: "jobs/a"})
	if err != nil || got.Index != 20 {
		t.Fatalf("PutRegister = %+v, %v; want index 20", got, err)
	}
	want := sent{"PUT", "/v1/registers/config/a?via=n2", `{"value":"\u003cv\u003e","token":7,"lease":"jobs/a"}`}
	if all := leader.got(); len(all) != 1 || all[0] != want {
		t.Errorf("the leader got %q, want %q", all, want)
	}
	if _, err := dial(t, leader.URL).PutRegister(t.Context(), "config/a", wire.WriteRequest{}); err != nil {
		t.Fatal(err)
	}
	if body := leader.got()[1].body; body != `{"value":""}` {
		t.Errorf("the body of an empty write is %q, want only the empty value", body)
	}
}

// A write whose outcome is unknown is not retried, not even at another server, because the retry could
// overwrite a later write.
func TestAPI_PutRegister_UnknownOutcome_IsNotRepeated(t *testing.T) {
	for name, fail := range map[string]endpoint{
		"connection broken": resets(nil),
		"504":               respond(http.StatusGatewayTimeout, `{"code":"outcome_unknown"}`),
		"a proxy's 500":     respond(http.StatusInternalServerError, "<html>"),
		"a proxy's 524":     respond(524, "<html>"),
	} {
		synctest.Test(t, func(t *testing.T) {
			g, writes := newGrants(), 0
			node := func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodPut {
					if writes++; writes == 1 {
						return fail(r)
					}
				}
				return g.RoundTrip(r)
			}
			// The client uses net/http here, which could itself repeat a request on a broken connection.
			api := machines{t: t, byIP: map[string]endpoint{"10.0.0.1": node, "10.0.0.2": node}}.client(Config{Servers: threeServers[:2]})
			_, err := api.PutRegister(t.Context(), "config/a", wire.WriteRequest{Value: "v", Token: 7})
			var e *Error
			if !errors.Is(err, ErrUnknown) || !errors.As(err, &e) || e.Code != "outcome_unknown" {
				t.Errorf("%s: %v, want ErrUnknown", name, err)
			}
			if writes != 1 {
				t.Errorf("%s: the write was sent %d times, want once", name, writes)
			}
		})
	}
}

// A proxy may have forwarded a write even if its own status is below 500. The error keeps that status.
func TestAPI_PutRegister_OtherResponseOfAProxy_IsUnknown(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusForbidden, http.StatusRequestTimeout, http.StatusTooManyRequests} {
		synctest.Test(t, func(t *testing.T) {
			api := network{"a:1": respond(status, "<html>")}.client(t, Config{Servers: []string{"a:1"}})
			_, err := api.PutRegister(t.Context(), "config/a", wire.WriteRequest{Value: "v", Token: 7})
			if e, ok := errors.AsType[*Error](err); !ok || !errors.Is(err, ErrUnknown) || e.Code != codeUnexpected || e.Status != status {
				t.Errorf("status %d: got %v, want ErrUnknown with the code unexpected and that status", status, err)
			}
		})
	}
}

// A write is retried if the failed attempts certainly had no effect.
func TestAPI_PutRegister_NothingHappened_IsRepeated(t *testing.T) {
	f := serve(t, func(n int, w http.ResponseWriter, _ *http.Request) {
		if n <= 2 {
			respondProblem(w, http.StatusServiceUnavailable, "no_leader")
			return
		}
		respondWritten(w)
	})
	if _, err := dial(t, unusedAddress(t), f.URL).PutRegister(t.Context(), "config/a", wire.WriteRequest{Value: "v"}); err != nil {
		t.Error(err)
	}
	if n := len(f.got()); n != 3 {
		t.Errorf("the write was sent %d times, want 3", n)
	}
}

// A write with a stale token fails with ErrStaleToken, and the error contains the highest token that
// the register has seen.
func TestAPI_PutRegister_StaleToken_IsReportedWithDetails(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, http.StatusPreconditionFailed, wire.Problem{Status: 412, Code: "stale_token", HighestToken: 12, How: "revoked", Index: 9})
	})
	_, err := dial(t, f.URL).PutRegister(t.Context(), "config/a", wire.WriteRequest{Value: "v", Token: 7})
	var e *Error
	if !errors.Is(err, lease.ErrStaleToken) || !errors.As(err, &e) || e.HighestToken != 12 || e.How != "revoked" || e.Index != 9 {
		t.Errorf("PutRegister returned %+v, want ErrStaleToken with the fields of the response", err)
	}
	if n := len(f.got()); n != 1 {
		t.Errorf("the write was sent %d times, want once", n)
	}
}

func TestAPI_PutRegister_TokenRequired_IsNotRepeated(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, http.StatusPreconditionRequired, wire.Problem{Status: 428, Code: "token_required"})
	})
	_, err := dial(t, f.URL).PutRegister(t.Context(), "config/a", wire.WriteRequest{Value: "v"})
	if n := len(f.got()); !errors.Is(err, ErrTokenRequired) || n != 1 {
		t.Errorf("PutRegister returned %v after %d requests, want ErrTokenRequired after 1", err, n)
	}
}

// JSON cannot represent invalid UTF-8, so the client rejects such text without sending a request.
func TestAPI_PutRegister_RejectsInvalidUTF8(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondWritten(w) })
	for _, w := range []wire.WriteRequest{{Value: "\xff"}, {Value: "v", Token: 1, Lease: "\xff"}} {
		if _, err := dial(t, f.URL).PutRegister(t.Context(), "config/a", w); err == nil || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("writing %+v returned %v, want an error about UTF-8", w, err)
		}
	}
	if len(f.got()) != 0 {
		t.Error("the server received a request, want none")
	}
}

func TestAPI_Register_SendsTheConsistencyLevel(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, http.StatusOK, wire.Register{Name: "a/b", Value: "v", Writes: []wire.RegisterWrite{{Index: 3, Verdict: "accepted"}}})
	})
	c := dial(t, f.URL)
	for consistency, uri := range map[Consistency]string{
		"": "/v1/registers/a/b", Linearizable: "/v1/registers/a/b?consistency=linearizable", Stale: "/v1/registers/a/b?consistency=stale",
	} {
		reg, err := c.Register(t.Context(), "a/b", consistency)
		if err != nil || reg.Value != "v" || len(reg.Writes) != 1 {
			t.Errorf("Register = %+v, %v; want the value v and one write", reg, err)
		}
		all := f.got()
		if last := all[len(all)-1]; last.method != "GET" || last.uri != uri {
			t.Errorf("the client sent %q, want GET %q", last, uri)
		}
	}
}

// A revoke whose response was lost is retried, which is safe because a revoke is idempotent. If the
// grant has ended in another way, the error is ErrLost.
func TestAPI_Revoke_IsRetriedAndReportsAnEndedGrant(t *testing.T) {
	f := serve(t, func(n int, w http.ResponseWriter, _ *http.Request) {
		switch n {
		case 1:
			closeConnection(w)
		case 2:
			respondJSON(w, http.StatusOK, wire.Revoke{Name: "jobs/a", Token: 7, Index: 9, Already: true})
		default:
			respondProblem(w, http.StatusGone, "lease_lost")
		}
	})
	c := dial(t, f.URL)
	revoke := wire.RevokeRequest{Name: "jobs/a", Token: 7, Reason: "stuck"}
	got, err := c.Revoke(t.Context(), revoke)
	if err != nil || !got.Already || got.Index != 9 {
		t.Errorf("Revoke = %+v, %v; want Already and index 9", got, err)
	}
	want := sent{"POST", "/v1/revoke", `{"name":"jobs/a","token":7,"reason":"stuck"}`}
	if all := f.got(); len(all) != 2 || all[0] != want || all[1] != want {
		t.Errorf("sent %q, want twice %q", all, want)
	}
	if _, err := c.Revoke(t.Context(), revoke); !errors.Is(err, lease.ErrLost) {
		t.Errorf("revoking an ended grant returned %v, want ErrLost", err)
	}
}
