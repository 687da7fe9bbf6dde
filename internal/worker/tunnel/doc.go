// Package tunnel is the protocol between a worker and the nodes: its token, its certificates and its messages.
//
// A tunnel is an HTTP request to any node's API port that is upgraded to a byte stream. Both ends then run mutual TLS on
// that stream, and HTTP inside it.
//
// Invariant: nothing outside that inner TLS is trusted. A proxy on the way can neither read nor change the traffic.
//
// Start reading at tls.go. Package gateway is the nodes' end, and package remote the worker's.
package tunnel
