package fence_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/fence"
)

// disk is a storage of marks that outlives its guards.
type disk struct {
	// before runs at the start of each call, such as "load doc" or "save doc 34". Its error fails the call.
	before func(call string) error

	mu    sync.Mutex // guards the fields below
	marks map[string]uint64
	calls []string
}

func newDisk() *disk {
	return &disk{marks: map[string]uint64{}, before: func(string) error { return nil }}
}

// guard returns the guard of a process that has just started.
func (d *disk) guard() *fence.Guard {
	return &fence.Guard{
		LoadMark: func(resource string) (uint64, error) {
			err := d.begin("load " + resource)
			return d.mark(resource), err
		},
		SaveMark: func(resource string, token uint64) error {
			if err := d.begin(fmt.Sprint("save ", resource, " ", token)); err != nil {
				return err
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			d.marks[resource] = token
			return nil
		},
	}
}

func (d *disk) begin(call string) error {
	d.mu.Lock()
	d.calls = append(d.calls, call)
	d.mu.Unlock()
	return d.before(call)
}

func (d *disk) mark(resource string) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.marks[resource]
}

// serve puts g in front of a handler that checks that the token of its request is already stored.
func (d *disk) serve(t *testing.T, g *fence.Guard) http.Handler {
	c := fence.DefaultConfig()
	c.Guard = g
	return wrap(t, c, func(_ http.ResponseWriter, r *http.Request) {
		token, _ := fence.TokenFrom(r.Context())
		if stored := d.mark(r.URL.Path[1:]); stored < token {
			t.Errorf("the handler ran with token %d while the stored mark was %d", token, stored)
		}
	})
}

func expectStatus(t *testing.T, h http.Handler, path string, token uint64, want int) {
	t.Helper()
	if w := put(h, path, fence.TokenHeader, fmt.Sprint(token)); w.Code != want {
		t.Errorf("token %d for %s got %d, want %d; %s", token, path, w.Code, want, w.Body)
	}
}

func TestMiddleware_DefaultConfig_IsRefusedWithBothRemedies(t *testing.T) {
	c := fence.DefaultConfig()
	c.Resource = func(*http.Request) string { return "doc" }
	_, err := fence.Middleware(c)
	for _, field := range []string{"Guard.LoadMark", "Guard.SaveMark", "Guard.InMemory"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("Middleware with only Resource returned %v, want an error that names %s", err, field)
		}
	}
}

func TestGuard_NeedsEitherBothFunctionsOrInMemory(t *testing.T) {
	load, save := newDisk().guard().LoadMark, newDisk().guard().SaveMark
	for name, test := range map[string]struct {
		guard *fence.Guard
		says  string
	}{
		"nothing":         {&fence.Guard{}, "set both"},
		"only load":       {&fence.Guard{LoadMark: load}, "set both"},
		"only save":       {&fence.Guard{SaveMark: save}, "set both"},
		"memory and load": {&fence.Guard{InMemory: true, LoadMark: load}, "unset InMemory"},
		"memory and save": {&fence.Guard{InMemory: true, SaveMark: save}, "unset InMemory"},
		"everything":      {&fence.Guard{InMemory: true, LoadMark: load, SaveMark: save}, "unset InMemory"},
	} {
		c := fence.DefaultConfig()
		c.Guard, c.Resource = test.guard, func(*http.Request) string { return "doc" }
		for call, err := range map[string]error{
			"Validate": c.Validate(),
			"Check":    test.guard.Check("doc", 7),
			"Do":       test.guard.Do(t.Context(), "doc", 7, func(context.Context) error { return nil }),
		} {
			if err == nil || !strings.Contains(err.Error(), test.says) {
				t.Errorf("%s: %s returned %v, want an error with %q", name, call, err, test.says)
			}
		}
	}
}

// Only a token that the guard does not have in memory costs a call to the storage.
func TestStorage_MarksSurviveARestartAndForget(t *testing.T) {
	d := newDisk()
	h := d.serve(t, d.guard())
	expectStatus(t, h, "/doc", 34, 200)
	expectStatus(t, h, "/doc", 34, 200)
	expectStatus(t, h, "/doc", 33, 412)
	restarted := d.guard()
	h = d.serve(t, restarted)
	expectStatus(t, h, "/doc", 33, 412)
	expectStatus(t, h, "/doc", 34, 200)
	if !restarted.Forget("doc") {
		t.Error("Forget of an idle resource returned false")
	}
	if stale, ok := errors.AsType[*fence.StaleError](restarted.Check("doc", 33)); !ok || stale.Highest != 34 {
		t.Errorf("Check of 33 after Forget returned %v, want a StaleError with the mark 34", stale)
	}
	want := []string{"load doc", "save doc 34", "load doc", "load doc", "save doc 34", "load doc"}
	if !slices.Equal(d.calls, want) {
		t.Errorf("the storage received %q, want %q", d.calls, want)
	}
}

// The cause matches an error of the package, and must still not choose the response.
func TestStorage_Failure_RefusesAndLeavesNoMark(t *testing.T) {
	for _, failing := range []string{"load", "save"} {
		t.Run(failing, func(t *testing.T) {
			d, cause := newDisk(), fmt.Errorf("/secret/marks: %w", fence.ErrBusy)
			g := d.guard()
			g.MaxResources = 2
			h := d.serve(t, g)
			expectStatus(t, h, "/doc", 33, 200)
			d.before = func(call string) error {
				if strings.HasPrefix(call, failing) {
					return cause
				}
				return nil
			}
			for _, path := range []string{"/doc", "/doc", "/new"} {
				w := put(h, path, fence.TokenHeader, "34")
				if body := w.Body.String(); w.Code != 503 || !strings.Contains(body, `"storage_failed"`) || strings.Contains(body, "secret") {
					t.Errorf("token 34 for %s got %d %s, want 503 storage_failed without the cause", path, w.Code, body)
				}
			}
			if err := g.Do(t.Context(), "doc", 34, func(context.Context) error { return nil }); !errors.Is(err, cause) {
				t.Errorf("Do returned %v, want the error of the storage", err)
			}
			if got := g.Highest("doc"); got != 33 {
				t.Errorf("the mark in memory is %d, want 33", got)
			}
			d.before = func(string) error { return nil }
			expectStatus(t, h, "/doc", 34, 200)
			expectStatus(t, h, "/new", 33, 200) // the refused token 34 has left no mark
			expectStatus(t, h, "/third", 34, 429)
			if got := d.mark("third"); got != 0 {
				t.Errorf("a full guard has stored the mark %d", got)
			}
		})
	}
}

func TestStorage_Panic_DoesNotBlockTheResource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		h := d.serve(t, d.guard())
		d.before = func(string) error { panic("bug") }
		func() {
			defer func() {
				if p := recover(); p != "bug" {
					t.Errorf("recovered %v, want the panic of the storage", p)
				}
			}()
			put(h, "/doc", fence.TokenHeader, "34")
		}()
		d.before = func(string) error { return nil }
		expectStatus(t, h, "/doc", 34, 200)
	})
}

// While token 34 is being saved, only the requests for the same resource wait.
func TestStorage_SlowSave_DelaysOnlyItsResource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		d.before = func(call string) error {
			if call == "save doc 34" {
				time.Sleep(15 * time.Second)
			}
			return nil
		}
		g := d.guard()
		h := d.serve(t, g)
		expectStatus(t, h, "/doc", 33, 200)
		var all sync.WaitGroup
		all.Go(func() { expectStatus(t, h, "/doc", 34, 200) })
		synctest.Wait()
		start := time.Now()
		expectStatus(t, h, "/other", 40, 200)
		if g.Forget("doc") {
			t.Error("Forget returned true during a save")
		}
		if waited := time.Since(start); waited != 0 {
			t.Errorf("another resource and Forget waited for %v", waited)
		}
		expectStatus(t, h, "/doc", 35, 503)                    // after MaxWait
		all.Go(func() { expectStatus(t, h, "/doc", 33, 412) }) // after the save
		expectStatus(t, h, "/doc", 34, 200)
		all.Wait()
		if got := d.mark("doc"); got != 34 {
			t.Errorf("the stored mark is %d, want 34", got)
		}
	})
}

// A paused holder's write has a lock that the storage needs, as a transaction in the same database does.
func TestStorage_OlderWriteIsCanceledBeforeTheSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, unlocked := newDisk(), make(chan struct{})
		g := d.guard()
		go func() {
			_ = g.Do(t.Context(), "doc", 33, func(ctx context.Context) error {
				<-ctx.Done()
				close(unlocked)
				return nil
			})
		}()
		synctest.Wait()
		d.before = func(string) error {
			select {
			case <-unlocked:
				return nil
			case <-time.After(time.Minute):
				return errors.New("the older write still holds the lock")
			}
		}
		if err := g.Do(t.Context(), "doc", 34, func(context.Context) error { return nil }); err != nil {
			t.Errorf("Do with token 34 returned %v, want nil", err)
		}
	})
}

// Lower tokens take longer to save, so saves that overlapped would leave a lower mark. Some saves fail.
func TestStorage_ConcurrentTokens_AreSavedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const highest = 20
		d := newDisk()
		g := d.guard()
		save := g.SaveMark
		g.SaveMark = func(resource string, token uint64) error {
			time.Sleep(time.Duration(highest+1-token) * time.Millisecond)
			if token%3 == 0 {
				return errors.New("disk full")
			}
			if stored := d.mark(resource); token < stored {
				t.Errorf("token %d replaces the stored mark %d", token, stored)
			}
			return save(resource, token)
		}
		h := d.serve(t, g)
		var all sync.WaitGroup
		for i := range 2 * highest {
			all.Go(func() {
				time.Sleep(time.Duration(i) * time.Microsecond)
				put(h, "/doc", fence.TokenHeader, fmt.Sprint(i/2+1))
				g.Forget("doc")
			})
		}
		all.Wait()
		if got := d.mark("doc"); got != highest {
			t.Errorf("the stored mark is %d, want %d", got, highest)
		}
	})
}
