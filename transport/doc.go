// Package transport serves all traffic of a node on one address: Raft between nodes, probes between
// nodes, and HTTP for clients. The leader's Raft address is therefore also its URL, and an operator
// has only one port to configure.
//
//	                              first byte
//	                    ┌─ not 0x00 ───────────────────▶ HTTP()   a net.Listener
//	listener ─▶ accept ─┤
//	                    └─ 0x00: preamble ┬─ "raft" ───▶ Raft()   a raft.StreamLayer
//	                       Admit decides  ├─ "probe" ──▶ handled here, see Probe
//	                                      └─ "join" ───▶ handled by Config.Join
//
// With TLS, a handshake (whose first byte is 0x16) comes before all of this. In the handshake, the
// dialer names the protocol that it wants to use (the ALPN extension of TLS). A node names
// "leasehold/1" and must present a certificate. Any other dialer is a client. A node that uses TLS
// refuses nodes that connect without TLS.
//
// Start reading at Transport.route in accept.go for incoming connections, and at Transport.dial in
// dial.go for outgoing connections. The main types are:
//
//   - [Transport] owns the listener and every incoming and outgoing connection.
//   - [Hello] is a node's description of itself: its identity, its term and more.
//   - [Probe] is a connection on which a node repeatedly requests the Hello of another node.
//   - [Network] is the underlying network: [TCP], or an in-memory network in tests (package
//     transport/memory).
//
// # Protocol between nodes
//
// The dialer first sends a frame called the preamble, which selects a channel (raft, probe or
// join). It waits for the response before it sends anything else. All frames have the same format:
//
//	 0      1      2      3      4         5               6      7      8
//	┌──────┬──────┬──────┬──────┬─────────┬───────────────┬─────────────┬────────┐
//	│ 0x00   'L'    'S'    'H'  │ version │ kind          │ length      │ body   │
//	│ magic                     │ 1       │ see below     │ big-endian  │ JSON   │
//	└───────────────────────────┴─────────┴───────────────┴─────────────┴────────┘
//
//	preamble  kind 1 raft, 2 probe,    body: the dialer's Hello, and optionally
//	               3 join                    "to": {"id": …, "incarnation": …}
//	response  kind 1 ok                body: the receiver's Hello
//	          kind 2 refused           body: {"text": reason, "from": Hello}
//
// Neither HTTP nor TLS can begin with 0x00, so the first byte identifies the protocol. The
// transport reads only that byte to decide, and returns it again in the next Read, so the HTTP
// server sees the whole request.
//
// The two-byte length limits every body to 64 KiB before any memory is allocated. The frame format
// and the position of the version byte never change, so nodes with incompatible versions can still
// report the mismatch.
//
// A preamble with "to" is meant for that [Member], and every other node refuses it. An address can
// pass from one node to another, so a response must never be attributed to a member only because it
// came from the member's address.
//
// After an ok, a raft connection carries the bytes of raft.NetworkTransport, and the progress reports
// of progress.go. On a probe connection the dialer sends probe requests, each of which is the single
// byte '?'. The receiver responds with an ok frame whose Hello was sampled after the request arrived:
//
//	dialer     preamble ─────▶         '?' ─────▶          '?' ─────▶
//	receiver             ◀───── Hello      ◀───── Hello        ◀───── Hello
//
// On a join connection the receiver sends its Hello, then a second ok frame whose body is an
// [Admission], and then closes the connection.
//
// # Limits
//
// A new connection has 10 seconds to identify itself: a client must send its first byte, and a node
// its whole preamble. The limit on open files restricts the number of connections; descriptors.go
// explains which connection is closed at that limit. Around a failing election, the connections of
// clients wait behind other work; see [Config.ClientsGiveWay].
//
// Without TLS the transport does not authenticate peers. That is left to [Config.Admit], which
// receives the credential in the peer's preamble.
package transport
