package cli

import (
	"context"
	"net"

	"github.com/hashicorp/go-hclog"

	"leasehold/certs"
	"leasehold/keys"
	"leasehold/metrics"
)

// serveFiles are those that a node follows while it runs. Each is nil if the node was given
// none.
type serveFiles struct {
	keys  *keys.File
	certs *certs.Node
}

func (f serveFlags) openFiles(logger hclog.Logger, counted *metrics.Metrics) (files serveFiles, err error) {
	if f.keys != "" {
		if files.keys, err = keys.Open(f.keys, logger.Named("keys")); err != nil {
			return files, err
		}
		counted.Reloads("keys", files.keys.Failures)
	}
	if f.tls.Cert != "" {
		own := f.tls
		own.Host, _, _ = net.SplitHostPort(f.address) // which was checked
		if files.certs, err = certs.Open(own, logger.Named("tls")); err != nil {
			files.close()
			return files, err
		}
		counted.Reloads("certificates", files.certs.Failures)
		counted.Certificate(files.certs.Ends)
	}
	return files, nil
}

// reloadOnRequest checks the files at each request, until ctx ends.
func (f serveFiles) reloadOnRequest(ctx context.Context, requests <-chan struct{}, logger hclog.Logger) {
	for {
		select {
		case <-requests:
			logger.Info("received HUP; reloading certificates and keys that have changed")
			f.keys.Reload()
			f.certs.Reload()
		case <-ctx.Done():
			return
		}
	}
}

func (f serveFiles) close() {
	f.keys.Close()
	f.certs.Close()
}
