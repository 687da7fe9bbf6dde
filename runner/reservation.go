package runner

// A leader of an earlier release ignores Node.ReservedFor, and would place any job on this node. A reserved node
// therefore reports a full disk, which every leader respects, until the leader confirms the reservation.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// refusesJobs reports whether the leader must not place jobs on this node.
func (r *Runner) refusesJobs() bool {
	return r.disk.Full() || r.health.problem() != "" || len(r.cfg.Node.ReservedFor) > 0 && !r.reservationConfirmed.Load()
}

// confirmReservation makes the node accept jobs for the rest of the current stream.
func (r *Runner) confirmReservation() {
	r.reservationConfirmed.Store(true)
	signal(r.refusalChanged)
}

// admits reports whether the node may start w. The node must allow its capabilities. On a reserved node, the leader
// must have checked w against one of the node's current patterns.
func (r *Runner) admits(w *link.Work) bool {
	if len(r.missingPermissions(w)) > 0 {
		return false
	}
	return len(r.cfg.Node.ReservedFor) == 0 || slices.Contains(r.cfg.Node.ReservedFor, w.Reservation)
}

// missingPermissions returns the entries that the node's --allow lacks for w.
func (r *Runner) missingPermissions(w *link.Work) pipeline.Allowlist {
	allow := r.cfg.Node.Allow
	missing := allow.Missing(w.Spec)
	if engine := string(pipeline.CapEngine); w.Engine && !slices.Contains(allow, engine) {
		missing = append(missing, engine)
	}
	return missing
}

// notAdmitted returns the outcome of an attempt that this node may not start. Its job runs again on another node.
func (r *Runner) notAdmitted(w *link.Work, sysLog *systemLog) fsm.Outcome {
	message := fmt.Sprintf("node %s did not start the job, because it is reserved for other jobs (--reserve-for)",
		r.cfg.Node.Name)
	if missing := r.missingPermissions(w); len(missing) > 0 {
		message = fmt.Sprintf("node %s did not start the job, because it runs without %s",
			r.cfg.Node.Name, fsm.AllowFlags(missing))
	}
	sysLog.logf("%s", message)
	return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Message: message}
}
