package main

import (
	"io"
	"net"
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
