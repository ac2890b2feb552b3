package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The ports lie below the range from which the system assigns ports to outgoing connections, so
// that a port stays free while its process is down.
const firstPort, portCount = 30000, 2768

// A TCP port looks free until its process has started, and again after that process is killed. Two
// checks that run at the same time could therefore choose the same port and reach each other's
// processes. To prevent this, a check reserves each port by binding the UDP port of the same number.
// It keeps its latest reservations, which are more than it uses at a time.
var ports = struct {
	sync.Mutex
	next     int
	reserved []net.PacketConn
}{next: rand.IntN(portCount)}

const maxReserved = 200

// Listen listens on a free loopback port, which no other check will choose.
func Listen() (net.Listener, error) {
	ports.Lock()
	defer ports.Unlock()
	for range portCount {
		ports.next = (ports.next + 1) % portCount
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+ports.next)
		reservation, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			reservation.Close()
			continue
		}
		if ports.reserved = append(ports.reserved, reservation); len(ports.reserved) > maxReserved {
			ports.reserved[0].Close()
			ports.reserved = ports.reserved[1:]
		}
		return l, nil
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
