package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// openHistory makes the proposer recall the archived builds that a command depends on. It must run before the proposer
// is passed to other parts.
func (n *node) openHistory() {
	n.history = n.storage.History
	n.proposer.archiver = history.NewArchiver(history.ArchiverConfig{
		Store: n.history, State: n.replica.State, Replicate: n.replicateSegment,
		Window: n.cfg.Cluster.HistoryWindow, Now: n.clock.Settled, Log: n.log.With("part", "history"),
		Propose: func(ctx context.Context, c fsm.Command) error {
			_, err := n.proposer.Propose(ctx, c)
			return err
		},
	})
}

// historyTimeout limits how long a lookup that has no context of its own waits for a missing segment.
const historyTimeout = 3 * time.Second

// readHistory calls read with the view of a state. If a segment is unavailable, read sees only part of the history.
func (n *node) readHistory(s *fsm.State, read func(*history.View)) {
	ctx, cancel := context.WithTimeout(context.Background(), historyTimeout)
	defer cancel()
	view := n.history.View(ctx, s)
	if read(view); view.Err() != nil {
		n.log.Debug("cannot read the build history", "error", view.Err())
	}
}

// archivedState returns the state, with the given build even if that is archived.
func (n *node) archivedState(id fsm.BuildID) (s *fsm.State) {
	n.readHistory(n.replica.State(), func(v *history.View) { s = v.StateWith(id) })
	return s
}

// buildByKey is like fsm.State.BuildByKey, but also finds archived builds.
func (n *node) buildByKey(key string) (b *fsm.Build, ok bool) {
	n.readHistory(n.replica.State(), func(v *history.View) {
		if e, found := v.ByKey(key); found {
			b, ok = v.Build(e)
		}
	})
	return b, ok
}

// stateWithPushes returns the state with the latest push of a branch, and its latest push of a commit.
func (n *node) stateWithPushes(repo, branch, sha string) (s *fsm.State) {
	n.readHistory(n.replica.State(), func(v *history.View) {
		q := history.Query{Repo: repo, Ref: "refs/heads/" + branch, Event: fsm.EventPush, Class: history.ClassCurrent}
		latest, _ := v.Newest(q)
		q.Class, q.SHA = 0, sha
		ofCommit, _ := v.Newest(q)
		s = v.StateWith(latest.ID, ofCommit.ID)
	})
	return s
}

func (n *node) countArchived(s *fsm.State) (counts map[fsm.Status]int) {
	n.readHistory(s, func(v *history.View) { counts = v.ArchivedByStatus() })
	return counts
}

// syncHistory keeps this node's segment files up to date until ctx is done.
func (n *node) syncHistory(ctx context.Context) error {
	syncer := history.Syncer{Store: n.history, State: n.replica.State, Leader: n.storage.LeaderSegments}
	return syncer.Run(ctx)
}

// replicateSegment makes the second copy of a new segment. The other voters fetch it when it is in the manifest. Only a
// cluster with a single voter may keep a segment on one node, while no other is available.
func (n *node) replicateSegment(ctx context.Context, s *fsm.Segment) error {
	second, err := n.storage.Segments.Copy(ctx, fsm.Blob{Digest: s.Digest, Size: s.Size})
	if voters, _ := countVoters(n.cluster.Stats()); err == nil && second == "" && voters > 1 {
		err = errors.New("no other node is available")
	}
	if err != nil {
		return fmt.Errorf("replicate a history segment: %w", err)
	}
	return nil
}

// recall returns the archived builds that commands depend on to the state. The caller must call done after it has
// proposed the commands. If Apply rejects a recall, the commands are applied as if the build had expired.
func (p proposer) recall(ctx context.Context, commands ...fsm.Command) (done func(), err error) {
	if p.archiver == nil {
		return func() {}, nil
	}
	recalls, done := p.archiver.Recall(ctx, commands)
	if len(recalls) == 0 {
		return done, nil
	}
	if _, err := p.Proposer.ProposeAll(ctx, recalls); err != nil {
		done()
		return nil, translateError(err)
	}
	return done, nil
}
