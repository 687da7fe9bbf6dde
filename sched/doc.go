// Package sched decides which job runs on which node. Its parts are:
//   - Plan, a pure function that places queued jobs on nodes;
//   - Leases, which tracks node liveness from heartbeats;
//   - PauseDetector, which detects that the leader's own process was paused;
//   - TimeoutTracker, which ends attempts that exceed their timeout;
//   - Calendar, which computes when schedules are due;
//   - Evictions, which moves jobs off drained nodes at their deadline;
//   - Work, which describes an attempt to the node that runs it;
//   - Dispatcher, the leader's loop around all of these.
//
// The package implements neither the Raft log nor the transport, and does no slow I/O. It waits for changes, decides
// and proposes commands.
//
// Invariant: Apply accepts every command that Plan proposes, if it is applied to the state that Plan was given.
//
// Start reading at Plan (placement.go), then Decide and Dispatcher (dispatch.go), and Leases (lease.go).
package sched
