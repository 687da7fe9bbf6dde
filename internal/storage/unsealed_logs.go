package storage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// countUnsealedLogs adds the logs of finished attempts that have no recorded holders yet. If the attempt's node is
// alive, its result says whether the log has one copy. If it is down, at most a replica remains, until the holder of
// that replica seals it. The log of a worker is on two nodes, if there are two.
func (s *search) countUnsealedLogs(ctx context.Context, c *replication.Census) {
	var replicas map[fsm.AttemptRef]int
	var complete bool
	for b := range s.state.Builds(0) {
		for ref, a := range history.UnsealedLogs(s.state, b.ID) {
			file := fsm.BlobRef{Kind: fsm.BlobLog, Job: ref.Job, N: ref.N}
			if s.planner.Level([]fsm.NodeID{a.Node}) == replication.Single {
				if a.LogOneCopy {
					c.Add(file, replication.Single)
				}
				continue
			}
			if replicas == nil {
				replicas, complete = s.findReplicas(ctx)
			}
			switch expected := s.expectsLog(a); {
			case a.Node.IsWorker() && replicas[ref] > 0 && replicas[ref] >= min(replication.Copies, len(s.planner.Alive)):
			case replicas[ref] > 0, expected && !complete: // a node that could not be asked may have the replica
				c.Add(file, replication.Single)
			case expected:
				c.Add(file, replication.Lost)
			}
		}
	}
	c.Err, s.err = cmp.Or(c.Err, s.err), nil
}

// expectsLog reports whether the unsealed log of an attempt on a dead node is reported even if it has no replica. Like
// the cluster's status, it waits for a log with one copy until the node is removed.
func (s *search) expectsLog(a *fsm.Attempt) bool {
	if a.LogOneCopy && !a.Node.IsWorker() {
		return !s.state.NodeRemoved(a.Node)
	}
	return history.SealExpected(a, time.Now()) // the time of the state does not advance while the cluster is idle
}

// findReplicas returns the number of live nodes with a replica of each log. complete is false if a node failed
// or runs an earlier release, which does not have the call.
func (s *search) findReplicas(ctx context.Context) (found map[fsm.AttemptRef]int, complete bool) {
	found, complete = make(map[fsm.AttemptRef]int), true
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrentQueries)
	for _, id := range s.planner.Alive {
		g.Go(func() error {
			refs, err := replicasCall.On(ctx, s.deps.Peers, id, peer.None{})
			mu.Lock()
			defer mu.Unlock()
			for _, ref := range refs {
				found[ref]++
			}
			complete = complete && err == nil
			if peer.IsUnknownRoute(err) {
				return nil
			}
			return err
		})
	}
	s.err = cmp.Or(g.Wait(), s.err)
	return found, complete
}

func (s *Storage) listReplicas(context.Context, peer.None) ([]fsm.AttemptRef, error) {
	replicas, err := s.LogReplicas.List()
	ofWorkers, workerErr := s.WorkerLogs.Files.List()
	all := make(map[fsm.AttemptRef]bool)
	for _, replica := range slices.Concat(replicas, ofWorkers) {
		all[replica.Ref] = true
	}
	return slices.Collect(maps.Keys(all)), errors.Join(err, workerErr)
}
