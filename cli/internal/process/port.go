package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
)

// The ports lie below the range from which the system assigns ports to outgoing connections, so
// that a port stays free while its process is down. They are taken in turn, so that no two callers
// get the same port.
const firstPort, portCount = 30000, 2768

var (
	portOffset = rand.IntN(portCount) // separates programs that run at the same time
	portsTaken atomic.Int64
)

// Listen listens on a free loopback port.
func Listen() (net.Listener, error) {
	for range portCount {
		port := firstPort + (portOffset+int(portsTaken.Add(1)))%portCount
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("no port from %d to %d is free", firstPort, firstPort+portCount-1)
}

// FreeAddress returns a loopback address on which another process can listen.
func FreeAddress() (string, error) {
	l, err := Listen()
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}
