// Package backup writes, checks and restores backups, and saves them on a schedule.
//
// A backup is a stream of up to three parts: the state (package fsm), its history segments (package history), and a
// tar archive of logs and artifacts (package storage). Package snapshot encrypts that stream together with the
// cluster's keys. A download from the API is the plain stream, without keys.
//
// Invariants: Write finishes a file only after it has read the whole stream as Restore does. The Scheduler deletes only
// the backups of its own cluster, only after it has read a newer one back, and never the last complete one. It neither
// writes nor deletes while a restore is unconfirmed.
//
// Start reading at [Restore]. The files are:
//
//	report.go    what a backup holds and lacks
//	write.go     checking and encrypting a stream
//	restore.go   restoring into a data directory
//	verify.go    restoring into a temporary directory
//	schedule.go  the leader's loop, and when a backup is due
//	save.go      one scheduled backup
//	catalog.go   the names of scheduled backups, and retention
//	dir.go       a directory as their destination
package backup
