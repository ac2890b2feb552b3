package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Who manages services sends a TERM, and wants to see that all went well.
// A person who interrupts a node stops the script around it as well.
func TestServe_EndsByAnInterrupt(t *testing.T) {
	t.Parallel()
	for sig, want := range map[syscall.Signal]int{
		syscall.SIGTERM: exitDone, syscall.SIGINT: exitSignal + int(syscall.SIGINT),
	} {
		address := dead(t)
		p := launch(t, address, "serve", "--id", "n1", "--address", address, "--data", filepath.Join(t.TempDir(), "n1"), "--cluster", "n1="+address)
		for late := time.After(testTimeout); !strings.Contains(p.stderr.String(), "serving"); {
			select {
			case <-late:
				t.Fatal("it does not serve")
			case <-time.After(5 * time.Millisecond):
			}
		}
		p.signal(t, sig)
		if code := p.code(t); code != want {
			t.Errorf("after %v it ended with %d, want %d", sig, code, want)
		}
	}
}

// Clients with more idle connections than a node may have files open do not keep the others
// from electing a leader.
func TestServe_ManyIdleClients_AnotherLeads(t *testing.T) {
	t.Parallel()
	const files = 100
	var addresses, founders []string
	for i := range 3 {
		addresses = append(addresses, dead(t))
		founders = append(founders, fmt.Sprintf("n%d=%s", i+1, addresses[i]))
	}
	c := &contenders{all: strings.Join(addresses, ","), nodes: make(map[string]*process)}
	for i, address := range addresses {
		id := fmt.Sprintf("n%d", i+1)
		c.nodes[id] = launchCommand(t, asLeasehold(""), "sh", "-c", fmt.Sprintf(`ulimit -n %d; exec "$0" "$@"`, files), os.Args[0],
			"serve", "--id", id, "--address", address, "--data", filepath.Join(t.TempDir(), id), "--cluster", strings.Join(founders, ","))
	}
	id, _ := c.leader(t)
	for range files + 20 {
		for _, address := range addresses {
			idleConnection(t, address)
		}
	}
	c.nodes[id].signal(t, syscall.SIGKILL)
	c.nodes[id].code(t)
	if next, _ := c.leader(t); next == id {
		t.Errorf("%s is dead, and is said to lead", id)
	}
}

// idleConnection makes a request, and leaves its connection open.
func idleConnection(t *testing.T, address string) {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, testTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "GET /livez HTTP/1.1\r\nHost: %s\r\n\r\n", address)
}
