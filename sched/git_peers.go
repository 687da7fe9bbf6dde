package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

const (
	// maxGitPeers limits the nodes that are asked for a commit before each fetch.
	maxGitPeers = 4
	// These weights are like repoBonus. That of a job is small, because it saves only one transfer. A plan job's load is
	// almost all fetching.
	commitBonus       = 0.1
	previousPushBonus = 0.5
)

// addGitPeers sets Work.GitPeers in the new assignments for a node. next may be nil.
func (t *term) addGitPeers(s *fsm.State, node fsm.NodeID, next *link.Wanted) {
	if next == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range next.Attempts {
		w := a.Work
		if w == nil || w.Commit.Bundle != "" || w.Spec != nil && w.Spec.Clone.Skip {
			continue
		}
		w.GitPeers = t.gitPeers(s, a.Ref.Job.Build, w.Commit.Repo, node)
		t.addGitUser(w.Commit.Repo, node)
	}
}

// addGitUser records that a node is about to fetch a repository. The caller holds t.mu.
func (t *term) addGitUser(repo string, node fsm.NodeID) {
	if node.IsWorker() {
		return
	}
	users := slices.DeleteFunc(t.gitUsers[repo], func(id fsm.NodeID) bool { return id == node })
	t.gitUsers[repo] = slices.Insert(users[:min(len(users), maxGitPeers)], 0, node)
}

// ExpectMirror records that a node is cloning a repository without a job. The repository's jobs can then share that clone
// before the node's next heartbeat reports it. It does nothing unless this node is the leader.
func (d *Dispatcher) ExpectMirror(repo string, node fsm.NodeID) {
	if t, err := d.current(); err == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.addGitUser(repo, node)
	}
}

// gitPeers returns the connected nodes from which node may get a build's commit. The node that planned the build has it.
// Next come those that were last given a job of the repository, which have its newest commits but may not have reported
// their mirror yet. Last come the others with a mirror. A worker is never a peer: it is not trusted, and opens
// no port. The caller holds t.mu.
func (t *term) gitPeers(s *fsm.State, build fsm.BuildID, repo string, node fsm.NodeID) (peers []fsm.NodeID) {
	add := func(ids ...fsm.NodeID) {
		for _, id := range ids {
			if id != node && t.sessions[id] != nil && len(peers) < maxGitPeers && !slices.Contains(peers, id) {
				peers = append(peers, id)
			}
		}
	}
	add(planner(s, build))
	add(t.gitUsers[repo]...)
	for id, lease := range t.leases.nodes {
		if len(peers) == maxGitPeers {
			break
		}
		if !id.IsWorker() && lease.mirrors[repo] {
			add(id)
		}
	}
	return peers
}

// commitHolder returns the node that needs to fetch the least for a job, or "", and the amount by which that lowers its
// score. It is the node that planned the job's build. For a plan job, it is the one that planned the previous push.
func commitHolder(s *fsm.State, j *fsm.Job) (node fsm.NodeID, bonus float64) {
	if len(j.Attempts) > 0 { // the bonus would offset failedHerePenalty
		return "", 0
	}
	if j.Kind != fsm.KindPlan {
		return planner(s, j.ID.Build), commitBonus
	}
	if b, ok := s.Build(j.ID.Build); ok && b.Commit.Event == fsm.EventPush {
		if previous, ok := s.PreviousPush(b); ok {
			node = planner(s, previous.ID)
		}
	}
	return node, previousPushBonus
}

// planner returns the node of the last attempt to plan a build, or "".
func planner(s *fsm.State, build fsm.BuildID) fsm.NodeID {
	plan, ok := s.Job(fsm.JobID{Build: build})
	if !ok {
		return ""
	}
	attempt, _ := plan.Current()
	return attempt.Node
}
