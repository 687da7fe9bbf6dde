package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
)

// openHistory opens the store of archived builds, and makes the proposer recall those that a command depends on. It
// must run before the proposer is passed to other parts.
func (n *node) openHistory() (err error) {
	log := n.log.With("part", "history")
	if n.history, err = history.Open(n.cfg.DataDir, segmentPeers{n.peers}, log); err != nil {
		return err
	}
	n.proposer.archiver = history.NewArchiver(history.ArchiverConfig{
		Store: n.history, State: n.replica.State, Replicate: n.replicateSegment,
		Window: n.cfg.Cluster.HistoryWindow, Now: time.Now, Log: log,
		Propose: func(ctx context.Context, c fsm.Command) error {
			_, err := n.proposer.Propose(ctx, c)
			return err
		},
	})
	return nil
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
	syncer := history.Syncer{
		Store: n.history, State: n.replica.State, Leader: n.peers.LeaderSegments,
		Spare: func() bool {
			withLog, _ := n.peers.ByLog()
			return len(withLog) < 2
		},
	}
	return syncer.Run(ctx)
}

// replicateSegment copies a new segment to every available node that has the Raft log. If none accepts it, one other
// node is enough. Only a cluster with a single voter may keep a segment on one node, while no other is available.
func (n *node) replicateSegment(ctx context.Context, s *fsm.Segment) error {
	send := func(to fsm.NodeID) error { return n.sendSegment(ctx, s.Digest, to) }
	withLog, others := n.peers.ByLog()
	errs := make([]error, len(withLog))
	var sends sync.WaitGroup
	for i, to := range withLog {
		sends.Go(func() { errs[i] = send(to) })
	}
	sends.Wait()
	for ; len(others) > 0 && !slices.Contains(errs, nil); others = others[1:] {
		errs = append(errs, send(others[0]))
	}
	voters, _ := countVoters(n.cluster.Stats())
	switch {
	case slices.Contains(errs, nil), len(errs) == 0 && voters == 1:
		return nil
	case len(errs) == 0:
		return errors.New("replicate a history segment: no other node is available")
	}
	return fmt.Errorf("replicate a history segment: %w", errors.Join(errs...))
}

func (n *node) sendSegment(ctx context.Context, digest string, to fsm.NodeID) error {
	f, size, err := n.history.Files().Open(digest)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return n.peers.SendSegment(ctx, to, digest, f, size)
}

// segmentPeers implements history.Peers.
type segmentPeers struct{ peers *peer.Client }

func (p segmentPeers) Available() []fsm.NodeID { return slices.Concat(p.peers.ByLog()) }

func (p segmentPeers) Fetch(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error) {
	body, err := p.peers.FetchSegment(ctx, node, digest)
	if errors.Is(err, peer.ErrNotFound) {
		err = errmark.With(err, blob.ErrNotFound)
	}
	return body, err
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
