package process

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
)

// The ports lie below the range from which the system assigns ports to outgoing connections, so
// that a port stays free while its process is down. The labs use 20000 to 29999 (scripts/lib.sh).
const firstPort, portCount = 12000, 8000

// A TCP port looks free until its process has started, and again after that process is killed. Two
// programs that run at the same time could therefore choose the same port and reach each other's
// processes. To prevent this, a program reserves each port by binding the UDP port of the same
// number. It keeps its latest reservations, which are more than it uses at a time.
var ports = struct {
	sync.Mutex
	next     int // where the next search begins, counted from firstPort
	reserved []net.PacketConn
}{next: rand.IntN(portCount)}

const maxReserved = 600

// Address returns the loopback address with this port.
func Address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// Listen reserves a loopback port and listens on it.
func Listen() (net.Listener, error) {
	_, listeners, err := reserve(1, 1)
	if err != nil {
		return nil, err
	}
	return listeners[0], nil
}

// FreeAddress reserves a loopback address on which another process can listen.
func FreeAddress() (string, error) {
	port, listeners, err := reserve(1, 1)
	free(listeners)
	return Address(port), err
}

// FreeBasePort reserves the ports from base to base+n for other processes, and base+100 for the gateway
// of a local cluster. The base is a multiple of 10.
func FreeBasePort(n int) (base int, err error) {
	base, listeners, err := reserve(n+1, 10, 100)
	free(listeners)
	return base, err
}

// reserve reserves count consecutive ports and listens on them. The first is a multiple of step. It also
// reserves the ports at the extra offsets from the first.
func reserve(count, step int, extra ...int) (first int, listeners []net.Listener, err error) {
	var offsets []int
	for i := range count {
		offsets = append(offsets, i)
	}
	offsets = append(offsets, extra...)
	ports.Lock()
	defer ports.Unlock()
	for range portCount {
		first = firstPort + ports.next
		ports.next = (ports.next + 1) % portCount
		if first%step != 0 || first+slices.Max(offsets) >= firstPort+portCount {
			continue
		}
		if listeners = reserveAt(first, offsets); listeners != nil {
			return first, listeners, nil
		}
	}
	return 0, nil, fmt.Errorf("not enough free ports from %d to %d", firstPort, firstPort+portCount-1)
}

// reserveAt reserves the ports at these offsets from first. It returns nil if any of them is in use.
func reserveAt(first int, offsets []int) (listeners []net.Listener) {
	var reservations []net.PacketConn
	for _, offset := range offsets {
		port := first + offset
		reservation, err := net.ListenPacket("udp", Address(port))
		if err != nil {
			break
		}
		reservations = append(reservations, reservation)
		l, err := net.Listen("tcp", Address(port))
		if err != nil {
			break
		}
		listeners = append(listeners, l)
	}
	if len(listeners) < len(offsets) {
		free(listeners)
		closeAll(reservations)
		return nil
	}
	ports.reserved = append(ports.reserved, reservations...)
	excess := max(len(ports.reserved)-maxReserved, 0)
	closeAll(ports.reserved[:excess])
	ports.reserved = ports.reserved[excess:]
	return listeners
}

// free closes listeners, so that their ports can be used immediately. Close alone is not enough: a
// child that another goroutine is starting has a copy of every socket until it runs its program.
func free(listeners []net.Listener) {
	for _, l := range listeners {
		if socket, err := l.(*net.TCPListener).SyscallConn(); err == nil {
			_ = socket.Control(stopListening) // it fails only if the listener is closed
		}
		l.Close()
	}
}

func closeAll[T io.Closer](all []T) {
	for _, c := range all {
		c.Close()
	}
}
