package conformance

import (
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"
)

// process is a node or a driver. It leads a process group, so that signals also reach its children:
// the command of a driver may be a wrapper, such as "go run" or a shell script.
type process struct {
	cmd    *exec.Cmd
	stderr tail
	exited chan struct{}
}

func startProcess(cmd *exec.Cmd) (*process, error) {
	p := &process{cmd: cmd, exited: make(chan struct{})}
	cmd.Stderr, cmd.SysProcAttr = &p.stderr, processAttributes()
	cmd.WaitDelay = time.Second // a child that outlives the process may keep its output open
	started := make(chan error)
	go func() {
		// Linux kills the process when the thread that started it ends, so keep that thread.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // the result is in cmd.ProcessState
			p.signalGroup(sigKill)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

func (p *process) pause()  { p.signal(sigStop) }
func (p *process) resume() { p.signal(sigCont) }

// kill ends the process and waits until it has exited.
func (p *process) kill() {
	p.signal(sigKill)
	<-p.exited
}

// signal does nothing once the process has exited, because its ID may have been reused.
func (p *process) signal(s signal) {
	if !p.hasExited() {
		p.signalGroup(s)
	}
}

// tail is a writer that keeps only the end of its input.
type tail struct {
	mu   sync.Mutex // guards text
	text []byte
}

func (t *tail) Write(b []byte) (int, error) {
	const keep = 4 << 10
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(len(t.text)-keep, 0):]
	return len(b), nil
}

// lines returns up to n of the last lines.
func (t *tail) lines(n int) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := strings.FieldsFunc(string(t.text), func(r rune) bool { return r == '\n' || r == '\r' })
	return all[max(len(all)-n, 0):]
}
