package fence_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"

	"leasehold/fence"
)

// Two holders use the same variable. Each read and each write includes the holder's token.
func ExampleGuard() {
	guard := fence.Guard{InMemory: true} // the report is in memory too
	ctx := context.Background()
	report := ""
	read := func(token uint64) (text string, err error) {
		err = guard.Do(ctx, "reports/today", token, func(context.Context) error {
			text = report
			return nil
		})
		return text, err
	}
	write := func(token uint64, text string) error {
		return guard.Do(ctx, "reports/today", token, func(context.Context) error {
			report = text // no older write is in progress, and none can start later
			return nil
		})
	}

	fmt.Println(write(33, "by alice"))
	text, err := read(34)
	fmt.Println(text, err)
	err = write(33, "by alice, who was paused")
	fmt.Println(err)
	if stale, ok := errors.AsType[*fence.StaleError](err); ok {
		fmt.Println("highest token:", stale.Highest)
	}
	fmt.Println(write(34, text+" and bob"))
	fmt.Println(report)
	// Output:
	// <nil>
	// by alice <nil>
	// stale token: "reports/today" has already seen token 34, which is higher than 33
	// highest token: 34
	// <nil>
	// by alice and bob
}

// This server fences reads and writes, and stores each token before it responds. The middleware wraps
// the handler instead of the ServeMux, because PathValue works only after the ServeMux has matched the
// request.
func ExampleMiddleware() {
	disk := map[string]uint64{} // stands for durable storage, which must be safe for concurrent use
	start := func() http.Handler {
		config := fence.DefaultConfig()
		config.Resource = func(r *http.Request) string { return r.PathValue("name") }
		config.Guard.LoadMark = func(name string) (uint64, error) { return disk[name], nil }
		config.Guard.SaveMark = func(name string, token uint64) error {
			disk[name] = token
			return nil
		}
		fenced, err := fence.Middleware(config)
		if err != nil {
			panic(err)
		}
		document := fenced(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// Read or write the document here.
		}))
		mux := http.NewServeMux()
		mux.Handle("GET /documents/{name}", document)
		mux.Handle("PUT /documents/{name}", document)
		return mux
	}
	server := start()
	send := func(method, token string) {
		r := httptest.NewRequest(method, "/documents/today", nil)
		if token != "" {
			r.Header.Set(fence.TokenHeader, token)
		}
		w := httptest.NewRecorder()
		server.ServeHTTP(w, r)
		fmt.Printf("%s %q: %d %s\n", method, token, w.Code, http.StatusText(w.Code))
	}

	send("PUT", "33")
	send("GET", "34")
	server = start() // a restart
	send("PUT", "33")
	send("PUT", "34")
	send("PUT", "")
	// Output:
	// PUT "33": 200 OK
	// GET "34": 200 OK
	// PUT "33": 412 Precondition Failed
	// PUT "34": 200 OK
	// PUT "": 428 Precondition Required
}
