package memory

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"leasehold/transport/deadline"
)

// Network is an in-memory network. Any string can be an address.
type Network struct {
	// mu guards the whole network, and is never held while waiting.
	mu sync.Mutex
	// changed is signaled when a blocked Dial should check its condition again.
	changed   *sync.Cond
	hosts     map[string]*hostState
	links     map[[2]string]*link // keyed by source and destination address
	isolated  map[string]bool     // addresses whose new links start out cut
	connected map[*conn]struct{}
}

// hostState holds the state of one address.
type hostState struct {
	crashes  int
	listener *listener // nil if nothing listens on the address
}

// link is one direction between two addresses.
type link struct {
	cut   bool
	delay time.Duration
}

// New returns a network without faults.
func New() *Network {
	n := &Network{
		hosts: make(map[string]*hostState), links: make(map[[2]string]*link),
		isolated: make(map[string]bool), connected: make(map[*conn]struct{}),
	}
	n.changed = sync.NewCond(&n.mu)
	return n
}

// Cut holds back all traffic from one address to the other. It also blocks new connections between
// the two addresses in both directions. Bytes that have already arrived can still be read.
func (n *Network) Cut(from, to string) { n.setCut(true, [2]string{from, to}) }

// Heal undoes [Network.Cut]. The traffic that was held back then arrives.
func (n *Network) Heal(from, to string) { n.setCut(false, [2]string{from, to}) }

// HealAll undoes every cut and every isolation. It does not remove delays.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.isolated)
	for _, l := range n.links {
		l.cut = false
	}
	n.wakeLocked()
}

// Partition cuts both directions between addresses on different sides. It does not affect addresses
// that are on no side, and earlier cuts remain.
func (n *Network) Partition(sides ...[]string) {
	var cuts [][2]string
	for i, side := range sides {
		for j, other := range sides {
			for _, from := range side {
				for _, to := range other {
					if i != j {
						cuts = append(cuts, [2]string{from, to})
					}
				}
			}
		}
	}
	n.setCut(true, cuts...)
}

// Isolate cuts an address off from all other addresses, including addresses that are first used
// later. The address can still reach itself.
func (n *Network) Isolate(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.deliverLocked()
	n.isolated[address] = true
	for ends, l := range n.links {
		if slices.Contains(ends[:], address) && ends[0] != ends[1] {
			l.cut = true
		}
	}
}

// Delay sets the latency of all future traffic from one address to the other.
func (n *Network) Delay(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).delay = d
}

// Crash simulates kill -9 of the process at an address: its listener and all its connections close
// immediately. Peers receive the bytes that were already sent and then EOF, as soon as the links
// allow. Goroutines of the crashed process may still be running, so every existing [Host] of the
// address fails to dial from now on. To restart the process, create a new Host or call Listen on
// the old Host.
func (n *Network) Crash(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hostStateLocked(address)
	h.crashes++
	if h.listener != nil {
		h.listener.closeLocked()
	}
	for c := range n.connected {
		if string(c.local) == address {
			c.closeLocked()
		}
	}
	n.wakeLocked()
}

func (n *Network) setCut(cut bool, links ...[2]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.deliverLocked()
	for _, ends := range links {
		n.linkLocked(ends[0], ends[1]).cut = cut
	}
	n.wakeLocked()
}

// deliverLocked delivers every segment that is already due. It is called before the links change,
// so that a cut does not affect bytes that should have arrived earlier.
func (n *Network) deliverLocked() {
	now := time.Now()
	for c := range n.connected {
		c.in.deliver(now)
	}
}

// wakeLocked wakes every blocked Dial, Read and Write, so that they check their links again.
func (n *Network) wakeLocked() {
	n.changed.Broadcast()
	for c := range n.connected {
		c.changed.Broadcast()
	}
}

func (n *Network) linkLocked(from, to string) *link {
	l := n.links[[2]string{from, to}]
	if l == nil {
		l = &link{cut: from != to && (n.isolated[from] || n.isolated[to])}
		n.links[[2]string{from, to}] = l
	}
	return l
}

func (n *Network) hostStateLocked(address string) *hostState {
	h := n.hosts[address]
	if h == nil {
		h = &hostState{}
		n.hosts[address] = h
	}
	return h
}

// Host is the network as seen by one process at one address. It implements transport.Network.
type Host struct {
	network *Network
	address string
	// crashes is the crash count of the address when this process started. If the count has
	// increased since then, this process has crashed. It is guarded by network.mu.
	crashes int
}

// Host returns the view of the network from an address. The Host can listen only on that address. A
// Host that never listens, such as a client, can still dial.
func (n *Network) Host(address string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &Host{network: n, address: address, crashes: n.hostStateLocked(address).crashes}
}

// Listen binds the host's address. It fails with syscall.EADDRNOTAVAIL for any other address.
func (h *Host) Listen(address string) (net.Listener, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if address != h.address {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: addr(address), Err: syscall.EADDRNOTAVAIL}
	}
	at := n.hostStateLocked(address)
	if at.listener != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: addr(address), Err: syscall.EADDRINUSE}
	}
	h.crashes = at.crashes
	at.listener = &listener{network: n, host: at, addr: addr(address), changed: sync.NewCond(&n.mu)}
	return at.listener, nil
}

// Dial connects to an address. It blocks while the link is cut in either direction, and fails with
// syscall.ECONNREFUSED if nothing listens on the address.
func (h *Host) Dial(ctx context.Context, to string) (net.Conn, error) {
	n := h.network
	defer context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changed.Broadcast()
	})()
	n.mu.Lock()
	defer n.mu.Unlock()
	c, err := h.dialLocked(ctx, to)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: addr(to), Err: err}
	}
	return c, nil
}

func (h *Host) dialLocked(ctx context.Context, to string) (net.Conn, error) {
	n := h.network
	forward, back := n.linkLocked(h.address, to), n.linkLocked(to, h.address)
	var established time.Time // when the handshake completes; zero until it has begun
	for {
		at := n.hostStateLocked(to)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case h.crashes != n.hostStateLocked(h.address).crashes:
			return nil, syscall.ENETDOWN
		case forward.cut || back.cut:
			n.changed.Wait()
		case established.IsZero():
			established = time.Now().Add(forward.delay + back.delay)
		case time.Now().Before(established):
			deadline.Wait(n.changed, established)
		case at.listener == nil:
			return nil, syscall.ECONNREFUSED
		default:
			near, far := n.connectLocked(h.address, to)
			at.listener.offerLocked(far)
			return near, nil
		}
	}
}
