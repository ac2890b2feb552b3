// Package browser contains the end-to-end tests of the web UI, and no other code. The tests start
// real nodes, open the UI in headless Chromium, and act as a user would. The package is a separate
// module, so that leasehold itself does not depend on a browser automation library.
//
//	go -C web/browser test -count=1 -timeout 45m .
//
// Any message on the browser's console fails a test. Add "-screenshots DIRECTORY" to save each step of the
// scenarios in manual mode, in both themes.
//
// The harness is in cluster_test.go (nodes), page_test.go (the browser and what the user does) and
// checks_test.go (the console, accessibility and width). A typical test looks like this:
//
//	c := startCluster(t, 3, "--lab")
//	p := open(t, c.leader().url)
//	p.waitForStatus("3 of 3 nodes up")
//	p.click("Leases")
//
// The tests share a busy machine. They wait for conditions, and never assert how long something takes.
// They assume no order between events on different nodes, unless Raft or an earlier wait forces it.
package browser
