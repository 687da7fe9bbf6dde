// Package discovery advertises nodes and finds them on the local IPv4 subnet, by multicast DNS.
//
// Invariant: mDNS is only a hint. An advertisement holds a node's ID, address and port and nothing else, and [Find]
// returns only addresses that the caller's check has accepted. Nothing is sent or answered for a loopback address.
//
// Start reading at [Find] and [Advertise].
package discovery
