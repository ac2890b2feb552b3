package fence_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"

	"leasehold/fence"
)

// Two holders write to the same file. Each write includes the holder's token.
func ExampleGuard() {
	var guard fence.Guard
	ctx := context.Background()
	file := ""
	write := func(token uint64, text string) error {
		return guard.Do(ctx, "reports/today", token, func(context.Context) error {
			file = text // no older write is in progress, and none can start later
			return nil
		})
	}

	fmt.Println(write(33, "by alice"))
	fmt.Println(write(34, "by bob"))
	err := write(33, "by alice, who was paused")
	fmt.Println(err)
	if stale, ok := errors.AsType[*fence.StaleError](err); ok {
		fmt.Println("highest token:", stale.Highest)
	}
	fmt.Println(file)
	// Output:
	// <nil>
	// <nil>
	// stale token: "reports/today" has already seen token 34, which is higher than 33
	// highest token: 34
	// by bob
}

// A guard keeps its marks in memory. After a restart, load each mark from the token that was stored
// with the data.
func ExampleGuard_Check() {
	stored := uint64(34) // the token stored by the last accepted write

	var guard fence.Guard
	if err := guard.Check("reports/today", stored); err != nil {
		panic(err)
	}
	fmt.Println(guard.Check("reports/today", 33))
	// Output: stale token: "reports/today" has already seen token 34, which is higher than 33
}

// This server stores documents. The middleware wraps the handler instead of the ServeMux, because
// PathValue works only after the ServeMux has matched the request.
func ExampleMiddleware() {
	config := fence.DefaultConfig()
	config.Resource = func(r *http.Request) string { return r.PathValue("name") }
	fenced, err := fence.Middleware(config)
	if err != nil {
		panic(err)
	}
	mux := http.NewServeMux()
	mux.Handle("PUT /documents/{name}", fenced(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, _ := fence.TokenFrom(r.Context())
		fmt.Fprintln(w, "written with token", token)
	})))

	for _, token := range []string{"33", "34", "33", ""} {
		r := httptest.NewRequest(http.MethodPut, "/documents/today", nil)
		if token != "" {
			r.Header.Set(fence.TokenHeader, token)
		}
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		fmt.Println(w.Code, http.StatusText(w.Code))
	}
	// Output:
	// 200 OK
	// 200 OK
	// 412 Precondition Failed
	// 428 Precondition Required
}
