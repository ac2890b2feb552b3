package fence_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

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
	dataDir, err := os.MkdirTemp("", "data") // a real service uses a permanent directory
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dataDir)
	start := func() (http.Handler, *fence.Guard) {
		guard, err := fence.OpenGuard(filepath.Join(dataDir, "marks")) // the marks stay with the data
		if err != nil {
			panic(err)
		}
		config := fence.DefaultConfig()
		config.Guard = guard
		config.Resource = func(r *http.Request) string { return r.PathValue("name") }
		fenced, err := fence.Middleware(config)
		if err != nil {
			panic(err)
		}
		document := fenced(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// Read or write the document here. Open it through an os.Root for dataDir/documents,
			// so that a name such as "../marks/lock" cannot reach the marks.
		}))
		mux := http.NewServeMux()
		mux.Handle("GET /documents/{name}", document)
		mux.Handle("PUT /documents/{name}", document)
		return mux, guard
	}
	server, guard := start()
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
	guard.Close()
	server, guard = start() // a restart
	defer guard.Close()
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
