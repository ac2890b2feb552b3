package cli

import (
	"fmt"
	"net"

	"leasehold/internal/loopback"
)

// exposure describes who can reach a node or a gateway, and what protects it.
type exposure struct {
	addresses []string // where the server listens, and where others reach it
	risk      string   // what a stranger could do; empty if the server has TLS and API keys
	remedy    string
	insecure  bool // the user accepts the risk
}

// check returns an error if the server would be open to other machines without the user's consent.
func (e exposure) check() error {
	if e.risk == "" || e.insecure {
		return nil
	}
	for _, address := range e.addresses {
		if !isLoopback(address) {
			return fmt.Errorf("%s is not a loopback address, so %s. %s, or accept that risk with --insecure", address, e.risk, e.remedy)
		}
	}
	return nil
}

// isLoopback reports whether only this machine can reach a server that listens on the address.
func isLoopback(address string) bool {
	if !loopback.Is(address) {
		return false
	}
	resolved, err := net.ResolveTCPAddr("tcp", address) // a machine can resolve localhost to any address
	return err != nil || resolved.IP.IsLoopback()       // listening reports the error
}
