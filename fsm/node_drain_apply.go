package fsm

import "cmp"

// moveAttempt requests the stop of an attempt whose node has reached its drain deadline. The attempt keeps its
// reservation until the node has stopped it.
func (tx *txn) moveAttempt(c *MoveAttempt) error {
	j, a, err := tx.attempt(c.Ref)
	if err != nil || a.Status.Terminal() || a.Moved != "" {
		return err
	}
	n, ok := tx.nodes.Get([]byte(a.Node))
	if !ok || !n.Drained || n.DrainUntil.IsZero() {
		return ErrNodeChanged // the drain or its deadline was canceled
	}
	a.Moved = msgDrainDeadline.format(tx.version, cmp.Or(n.Name, string(n.ID)),
		n.DrainUntil.UTC().Format("2006-01-02 15:04:05 MST"), n.DrainedBy)
	if n.Worker != nil && n.DrainedBy == ByCluster { // only --on-stop requeue sets such a deadline
		a.Moved = "worker " + n.Name + " was stopped"
	}
	tx.putJob(j)
	tx.emitJob(tx.buildOf(j), j)
	tx.recordAttempt(j, TimelineMoved)
	return nil
}

// endMoved ends an attempt that its node has stopped because of a drain deadline. A drain is neither a failure of
// the commit nor a node loss, so the job is requeued without counting either. A deployment or a job with
// on_node_loss: fail ends instead, if it has started.
func (tx *txn) endMoved(j *Job, a *Attempt, o Outcome) {
	o.Message = a.Moved
	if j.Exclusive() && o.FailedStart == "" {
		o.Status, o.Cause = Errored, CauseNodeLost
		o.Message = msgNotRerun.format(tx.version, a.Moved)
		tx.endAttempt(j, a, o)
		return
	}

	lost := o
	lost.Status, lost.Cause = Errored, CauseNodeLost
	if tx.refuseRerun(j, &lost) {
		tx.limitRunArtifacts(j, &lost)
		tx.recordEnd(j, a, &lost)
		tx.deleteArtifacts(j, lost.DeletedArtifacts)
		tx.conclude(j, lost)
		return
	}

	tx.recordEnd(j, a, &o)
	tx.queue(j)
}
