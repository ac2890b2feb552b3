package torture

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"leasehold/internal/process"
)

// output copies a node's output to a file, and scans it for lines about snapshots.
type output struct {
	noting sync.WaitGroup // counts the goroutine of noteExit

	mu        sync.Mutex // guards the fields below
	file      *os.File
	rest      string          // incomplete line at the end of the output
	own       map[uint64]bool // indexes of the snapshots that the node took itself
	arrived   uint64          // number of snapshots from a leader that have reached the disk
	installed uint64          // number of snapshots from a leader that have been installed
}

func newOutput(path string) (*output, error) {
	f, err := os.Create(path)
	return &output{file: f, own: make(map[uint64]bool)}, err
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	lines := strings.Split(o.rest+string(b), "\n")
	o.rest = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		o.readLocked(line)
	}
	return o.file.Write(b)
}

// readLocked recognizes the lines that hashicorp/raft logs for snapshots.
func (o *output) readLocked(line string) {
	switch {
	case strings.Contains(line, "starting snapshot up to"):
		_, index, _ := strings.Cut(line, "index=")
		if i, err := strconv.ParseUint(strings.TrimSpace(index), 10, 64); err == nil {
			o.own[i] = true
		}
	case strings.Contains(line, "copied to local snapshot"):
		o.arrived++
	case strings.Contains(line, "Installed remote snapshot"):
		o.installed++
	}
}

// note adds a timestamped marker to the file.
func (o *output) note(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.file, "--- %s %s ---\n", time.Now().UTC().Format(time.RFC3339Nano), text)
}

// noteStart marks the start of a process, after the exit of the previous process has been marked.
func (o *output) noteStart() {
	o.noting.Wait()
	o.note("starts")
}

// noteExit marks the exit of p when it happens.
func (o *output) noteExit(p *process.Process) {
	o.noting.Go(func() {
		<-p.Done()
		o.note("ended: " + p.State().String())
	})
}

// snapshots reports whether the node itself took the snapshot at index, and how many snapshots it
// has received from a leader and installed.
func (o *output) snapshots(index uint64) (own bool, arrived, installed uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.own[index], o.arrived, o.installed
}

// close closes the file. The process must have exited.
func (o *output) close() {
	o.noting.Wait()
	_ = o.file.Close()
}
