// Package autoscale is the leader's loop that creates and destroys the machines of pools, with the operator's commands.
//
// Invariants:
//   - A machine is in the replicated state before its create command starts. That command runs at most once, because only
//     the leader that recorded the machine knows its token.
//   - The destroy command runs only for a machine whose token the state no longer has, and that has no job.
//   - A machine stays in the state until the list command has confirmed that it is gone. If that command shows a machine
//     of this cluster and pool that the state lacks, the machine is recorded again and destroyed.
//   - No command runs while a restore is unconfirmed, because the machines may be those of the original cluster.
//
// Start reading at decide.go. scaler.go runs it, and file.go reads the configuration.
package autoscale
