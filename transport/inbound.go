package transport

// ConnectedFrom reports whether the node with the given ID has an open connection to this node. A
// connection counts as open until it is closed locally, even if the peer has already closed it.
func (t *Transport) ConnectedFrom(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.inbound[id] > 0
}

// Disconnects returns a channel that receives a value after [Transport.ConnectedFrom] has become
// false for some node. The channel is meant for one receiver. Several disconnects may be merged
// into one value.
func (t *Transport) Disconnects() <-chan struct{} { return t.disconnects }

// addInbound records which node has dialed a connection.
func (t *Transport) addInbound(c *conn, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id != "" {
		c.dialedBy = id
		t.inbound[id]++
	}
}

// removeInboundLocked undoes addInbound. It may be called for any connection, and repeatedly.
func (t *Transport) removeInboundLocked(c *conn) {
	id := c.dialedBy
	if id == "" {
		return
	}
	c.dialedBy = ""
	if t.inbound[id]--; t.inbound[id] > 0 {
		return
	}
	delete(t.inbound, id)
	select {
	case t.disconnects <- struct{}{}:
	default:
	}
}
