package main

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCopyLate_DelaysEachPieceOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 25 * time.Millisecond
		sender, from := net.Pipe()
		to, receiver := net.Pipe()
		go copyLate(to, from, delay)

		began := time.Now()
		for _, piece := range []string{"a", "b", "c"} {
			if _, err := io.WriteString(sender, piece); err != nil {
				t.Fatal(err)
			}
		}
		sender.Close()
		got, err := io.ReadAll(receiver)
		if took := time.Since(began); string(got) != "abc" || err != nil || took != delay {
			t.Errorf("received %q after %v with error %v, want abc after %v", got, took, err, delay)
		}
	})
}

// Otherwise ZooKeeper would be measured without the delay, or would fail to listen.
func TestZooKeeper_ReachesOnlyTheOtherNodesThroughRelays(t *testing.T) {
	dir := t.TempDir()
	if _, err := (zookeeper{}).command(ports{base: 20000, nodes: 3, relayed: true}, 1, dir); err != nil {
		t.Fatal(err)
	}
	config, err := os.ReadFile(filepath.Join(dir, "zoo.cfg"))
	want := "server.1=127.0.0.1:20010:20007\nserver.2=127.0.0.1:20005:20008\nserver.3=127.0.0.1:20012:20009\n"
	if !strings.HasSuffix(string(config), want) || err != nil {
		t.Errorf("the second node's configuration is %q, %v; want it to end with %q", config, err, want)
	}
}
