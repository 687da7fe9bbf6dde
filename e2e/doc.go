// Package e2e tests the narwhal binary from the outside. The tests run clusters of real processes on loopback (see
// internal/testing/testcluster), with real git repositories and the requests that users and forges send. They kill,
// stop and restart nodes. To see what really ran, steps append to a ledger file outside the cluster.
//
// These tests cover the wiring and whatever needs real processes, such as signals, sockets and files. Interleavings
// are covered by internal/testing/sim and by package cluster.
//
// Invariant: a test waits for a condition on the API or on a process, with a deadline. It never only sleeps.
//
// Start reading at TestMain, then cluster_test.go and fixtures_test.go.
package e2e
