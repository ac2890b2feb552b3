// Package certs creates and loads the TLS certificates with which nodes authenticate to each other
// and to clients.
//
//	ca.pem ──signs──▶ 10.0.0.1.pem    one per node, used as server and as client certificate
//	   ▲                   ▲
//	   └── Node: loads both files, and reloads them when they change
//
// Start reading at [Open] in node.go, which loads the [Files] of a node into a [Node]. [Create] in
// create.go writes those files.
//
// The CA must sign only nodes, because anyone who has a certificate from it can act as a node. A
// dialer identifies itself in the TLS handshake through ALPN. A dialer that offers [Protocol] is a
// node and must present a certificate. Any other dialer is a client and needs no certificate.
package certs
