// Package browser contains the end-to-end tests of the web UI, and no other code. The tests start
// real nodes, open the UI in headless Chromium, and act as a user would. The package is a separate
// module, so that leasehold itself does not depend on a browser automation library.
package browser
