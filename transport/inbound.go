package transport

// ConnectedFrom reports whether a connection that the node with this ID has dialed is open. A
// connection counts until its user here has closed it, not just until the other side has.
func (t *Transport) ConnectedFrom(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.inbound[id] > 0
}

// Disconnects returns a channel that receives a value after [Transport.ConnectedFrom] has become
// false for some node. It is meant for one receiver, and several such events may yield one value.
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
