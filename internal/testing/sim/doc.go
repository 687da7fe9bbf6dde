// Package sim simulates whole narwhal clusters in one goroutine. The clock, the network, the disks and all faults
// are derived from a seed, so the seed reproduces a failure.
//
// The code under test is real: fsm (Apply, the codec, snapshots), sched (Decide, Leases, PauseDetector,
// RegisterNode, UnstartedAttempts, AssignmentTracker) and runner (Reconcile and the rules for outcomes). The package
// models everything around it:
//   - Raft, as one committed log with lagging followers and deposed leaders that have not noticed yet;
//   - a branch whose webhooks are reordered and repeated (remote.go);
//   - RabbitMQ, as a queue that redelivers unacknowledged messages;
//   - streams that delay, stall and break;
//   - a runner with a durable ledger, and containers that outlive its process.
//
// The election protocol, gossip and graceful shutdown are not modeled. Log replication has its own simulation,
// copies.TestRandomFaults, because all its code can run in virtual time.
//
// Invariant: a Run depends only on its Options. No code iterates over a map where order matters, and none reads a
// real clock.
//
// Start reading at Run (world.go). The invariants are in check*.go, the planted bugs in bugs.go, and the
// events that scripts can use in events.go.
package sim
