package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	// leavePollInterval is how often a leaving node checks its remaining jobs and webhooks.
	leavePollInterval = 500 * time.Millisecond
	// sealTimeout limits the wait for unsealed logs and pending webhooks.
	sealTimeout = 2 * time.Minute
)

// leaver implements api.Leaver.
type leaver struct {
	n        *node
	stop     context.CancelFunc // stops the node
	progress atomic.Pointer[api.LeaveProgress]
}

func (l *leaver) Progress() api.LeaveProgress {
	if p := l.progress.Load(); p != nil {
		return *p
	}
	return api.LeaveProgress{Phase: api.LeaveIdle}
}

func (l *leaver) report(p api.LeaveProgress) {
	if last := l.progress.Swap(&p); last == nil || last.Phase != p.Phase || last.Store != p.Store {
		l.n.log.Info("leaving the cluster", "phase", p.Phase, "jobs", p.Jobs, "store", p.Store, "files", p.Files)
	}
}

// Leave removes this node from the cluster and stops it. If any step fails, the node stays a member.
func (l *leaver) Leave(ctx context.Context, force bool) (lostFiles int, err error) {
	if !l.n.storage.BeginLeave() {
		return 0, errors.New("the node is already leaving")
	}
	if lostFiles, err = l.leave(ctx, force); err != nil {
		l.progress.Store(nil)
		l.n.storage.CancelLeave()
		return 0, fmt.Errorf("node %s remains a member: %w", l.n.cfg.Name, err)
	}
	l.n.audit(context.WithoutCancel(ctx), fsm.AuditNodeLeft, l.n.auditName())
	l.n.log.Info("this node has left the cluster", "lost_files", lostFiles)
	l.stop()
	return lostFiles, nil
}

func (l *leaver) leave(ctx context.Context, force bool) (lostFiles int, err error) {
	n := l.n
	if err := n.cluster.CheckLeave(ctx); err != nil {
		return 0, err
	}
	if err := n.storage.CheckSuccessor(ctx); err != nil && !force {
		return 0, suggestForce(err)
	}
	n.audit(ctx, fsm.AuditLeaveStarted, n.auditName())
	self := fsm.NodeID(n.cluster.Identity().NodeID)
	status, err := n.peers.DrainStatus(ctx, n.auth.Token(), self)
	if err != nil {
		return 0, err
	}
	if !status.Drained { // an operator's drain keeps its deadline, and outlasts a failure
		defer func() {
			if err != nil {
				err = errors.Join(err, n.peers.ResumeNode(context.WithoutCancel(ctx), n.auth.Token(), self))
			}
		}()
		if err := n.peers.DrainNode(ctx, n.auth.Token(), self); err != nil {
			return 0, err
		}
	}
	if err := l.awaitJobs(ctx, self); err != nil {
		return 0, err
	}
	if err := l.flush(ctx); err != nil && !force {
		return 0, suggestForce(err)
	}
	if lostFiles, err = n.storage.HandOff(ctx, force, l.report); err != nil {
		return 0, suggestForce(err)
	}
	l.report(api.LeaveProgress{Phase: api.LeaveRemoving})
	if err := n.cluster.CheckLeave(ctx); err != nil { // a voter may have failed during the handoff
		return 0, err
	}
	return lostFiles, n.cluster.Leave(ctx)
}

func suggestForce(err error) error {
	return fmt.Errorf("%w; to leave anyway and lose that data, use --force", err)
}

// awaitJobs returns when the last job of a drained node has ended.
func (l *leaver) awaitJobs(ctx context.Context, self fsm.NodeID) error {
	for {
		status, err := l.n.peers.DrainStatus(ctx, l.n.auth.Token(), self)
		if err != nil || status.Jobs == 0 {
			return err
		}
		l.report(api.LeaveProgress{Phase: api.LeaveDraining, Jobs: status.Jobs})
		if !backoff.Sleep(ctx, leavePollInterval) {
			return fmt.Errorf("%d jobs are still running: %w", status.Jobs, ctx.Err())
		}
	}
}

// flush waits until the logs are sealed and the leader has the webhooks that this node accepted. Replicas of running
// logs need no handoff, because the node that writes a log sends it to another node when this one is gone.
func (l *leaver) flush(ctx context.Context) error {
	l.report(api.LeaveProgress{Phase: api.LeaveSealing})
	ctx, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	logs := l.n.storage.LogReplicator
	logs.AdoptOrphans()
	if err := logs.WaitSealed(ctx); err != nil {
		return err
	}
	for l.n.inbox.PendingCount() > 0 {
		if !backoff.Sleep(ctx, leavePollInterval) {
			return fmt.Errorf("%d webhooks have not reached the leader yet: %w", l.n.inbox.PendingCount(), ctx.Err())
		}
	}
	return nil
}
