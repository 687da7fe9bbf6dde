package fsm

// ConfirmRestore records that a restored or recovered cluster has replaced its original. It does nothing unless
// State.UnconfirmedRestore reports one.
type ConfirmRestore struct {
	By string `json:"by"`
}

// AuditRestoreConfirmed is the audit action of ConfirmRestore.
const AuditRestoreConfirmed AuditAction = "restore_confirmed"

// UnconfirmedRestore returns a message for the user if the cluster was restored or recovered, and no admin has confirmed
// that yet. Otherwise it returns "".
//
// Such a cluster may be a copy whose original still runs, with the same ID, machines, backups and bucket. It must delete
// none of them. It also adds no machines or backups, because the original would take them for its own. The builds
// that it starts by itself are Interrupted, because the original starts them too. A recovery counts as a restore,
// because that is how a copy of a voter's disk is started.
func (s *State) UnconfirmedRestore() string {
	if !s.restoreUnconfirmed {
		return ""
	}

	return "pools, scheduled backups and deletions in the bucket are paused after a restore or recovery, " +
		"and deployments from schedules, polls and catch-up need an approval; " +
		"unless this cluster is a test copy, run `narwhal snapshot confirm --yes`"
}

// wasRestored reports whether the cluster has ever been restored or recovered. The epoch of a new cluster is 1.
func (s *State) wasRestored() bool { return s.epoch > 1 }
