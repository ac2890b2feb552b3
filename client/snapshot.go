package client

import (
	"context"
	"io"
	"net/http"
	"time"
)

// Snapshot opens a backup of the state of the cluster, as the command "snapshot save" writes
// it into a file. The caller reads it to its end and closes it. It may break off, with an
// error, if its server ends.
func (api *API) Snapshot(ctx context.Context, consistency Consistency) (io.ReadCloser, error) {
	if api.closed.Load() {
		return nil, ErrClosed
	}
	r := get("/v1/snapshot", consistency.query())
	r.fits = func(*answer) bool { return false } // a backup is no answer that is read here, see download
	asking, cancel := context.WithTimeout(ctx, api.timeout)
	defer cancel()
	var t tries
	for round := 0; ; round++ {
		order, otherServices := api.servers.order(), 0
		for _, server := range order {
			if asking.Err() != nil {
				break
			}
			file, o := api.download(ctx, asking, server, r)
			if o.verdict == answered && o.err == nil {
				return file, nil
			}
			if o.verdict == notLeasehold {
				otherServices++
			}
			if o.verdict == answered || otherServices == len(order) {
				return nil, o.err
			}
			t.add(o)
		}
		if !sleep(asking, backoff(round)) {
			return nil, t.err(asking, r)
		}
	}
}

// download asks one server, as long as asking lasts. The leader that it may name is the next to
// be asked.
func (api *API) download(ctx, asking context.Context, server string, r request) (io.ReadCloser, outcome) {
	ctx, cancel := context.WithCancelCause(ctx)
	file := &download{ctx: ctx, cancel: cancel, timeout: api.tryTimeout}
	end, _ := asking.Deadline()
	file.watchdog = time.AfterFunc(min(file.timeout, time.Until(end)), func() { cancel(context.DeadlineExceeded) })
	req, err := r.httpRequest(ctx, server+r.path, api.home.clusterID())
	if err != nil {
		file.end()
		return nil, outcome{verdict: answered, err: unreachable(server, err)}
	}
	resp, err := api.send(req)
	if err != nil {
		err = file.why(err)
		file.end()
		api.servers.failed(server)
		return nil, outcome{verdict: nothing, err: unreachable(server, err)}
	}
	file.body = resp.Body
	if err := api.checkOrigin(ctx, server, originOf(resp.Header, nil)); err != nil {
		_ = file.Close()
		return nil, outcome{verdict: nothing, err: err}
	}
	if resp.StatusCode == http.StatusOK && resp.Header.Get("Content-Type") == "application/octet-stream" {
		file.watchdog.Stop() // the caller may take its time
		return file, outcome{verdict: answered}
	}
	defer file.end()
	a, err := readAnswer(resp)
	if err != nil {
		return nil, outcome{verdict: nothing, err: unreachable(server, file.why(err))}
	}
	if leader, _, ok := a.redirect(server + r.path); ok && a.status == http.StatusTemporaryRedirect {
		api.servers.setLeader(leader)
	}
	return nil, a.judge(server, r)
}

// download is a body that may take any time, but ends with an error when nothing comes for
// too long.
type download struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	watchdog *time.Timer   // ends the download; runs during a read
	timeout  time.Duration // of one read
	body     io.ReadCloser
}

func (d *download) Read(p []byte) (int, error) {
	d.watchdog.Reset(d.timeout)
	defer d.watchdog.Stop()
	n, err := d.body.Read(p)
	return n, d.why(err)
}

func (d *download) Close() error {
	d.end()
	return d.body.Close()
}

func (d *download) end() {
	d.watchdog.Stop()
	d.cancel(nil)
}

// why tells more than that a context was cancelled.
func (d *download) why(err error) error {
	if err != nil && err != io.EOF && d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	return err
}
