// Package certs has the certificates by which nodes prove to each other, and to clients,
// who they are.
//
//	ca.pem ──signs──▶ 10.0.0.1.pem    one for each node, for both directions
//	   ▲                   ▲
//	   └── Node: both of the files, followed while the node runs
//
// Two nouns: [Files] says where the certificates are, which [Create] makes; a [Node] has read them.
//
// The authority signs nodes only: whoever has a certificate from it may be a node. Which
// of the two a connection is for, the client says in the handshake, by ALPN: [Protocol] is
// a node and must show a certificate, everything else is a client and is asked for none.
package certs
