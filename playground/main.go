// Command playground builds the playground, and serves it on loopback. Run it with "make playground".
//
// The playground is a directory of static files that runs five real nodes in a browser tab:
//
//	in the page                                       in a worker
//	the web UI ─┬─ requests ────┬─ connection.mjs ──▶ machine.mjs ──▶ instance.mjs ──▶ ./node, five times
//	a terminal ─┴─ script.mjs ──┘
//
// Go cannot stop the goroutines of one node among several, so each node is a WebAssembly instance of
// its own. An instance runs only while JavaScript calls it. A pause withholds those calls, and a crash
// drops the instance without any cleanup. Each leasehold command in the terminal is an instance too.
// Start reading at site/page.mjs.
package main

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"
)

const directory = "dist/playground"

func main() {
	port := flag.String("port", "", "serve the directory on this `port` of 127.0.0.1 after building it")
	var repository string
	flag.Func("repository", "link to the repository and its manual at this `URL`", func(value string) (err error) {
		repository, err = parseRepository(value)
		return err
	})
	flag.Parse()
	err := build(directory, repository)
	if err == nil && *port != "" {
		err = serve(directory, *port)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "playground:", err)
		os.Exit(1)
	}
}

// webAddress excludes a user name, because the address of a clone can contain a password.
var webAddress = regexp.MustCompile(`^https?://[^\s@?#]+$`)

// parseRepository returns the address of a repository's web page, or "" if none is given.
func parseRepository(address string) (string, error) {
	if address != "" && !webAddress.MatchString(address) {
		return "", errors.New("must have the form https://HOST/PATH, without a user name or a query")
	}
	return strings.TrimSuffix(strings.TrimRight(address, "/"), ".git"), nil
}

func serve(dir, port string) error {
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		return fmt.Errorf("%w; choose another port, for example with: make playground PORT=8201", err)
	}
	fmt.Printf("Open the playground at http://%s/. Ctrl+C stops this web server.\n", l.Addr())
	server := &http.Server{Handler: http.FileServer(http.Dir(dir)), ReadHeaderTimeout: 10 * time.Second}
	return server.Serve(l)
}
