package fsm

import (
	"errors"
	"fmt"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// Verify checks the state's invariants. It is slow, because it recomputes all counts and indexes. Tests and
// simulations call it after each step.
func (s *State) Verify() error {
	return errors.Join(s.verifyLeaseBound(), s.verifyBuilds(), s.verifyJobs(), s.verifyNodes(), s.verifyGroups(), s.verifyStores(),
		s.verifySignIn(), s.verifyFollowUps(),
		s.verifyTimelines(), s.verifyAuditLog(), s.verifyNotifications(), s.verifyRepos(), s.verifyUnfinished(),
		s.verifyManifest(), s.verifyKeyRotation(), s.verifyForkApprovals(), s.verifyTriggers())
}

func (s *State) verifyBuilds() error {
	live, ended, pushes := 0, 0, 0
	keys := make(map[string]bool)
	for b := range s.Builds(0) {
		open := uint32(0)
		for j := range s.Jobs(b.ID) {
			if !j.Status.Terminal() {
				open++
			}
		}
		switch {
		case open != b.Open:
			return fmt.Errorf("build %d has Open = %d, but %d open jobs", b.ID, b.Open, open)
		case b.Status.Terminal() != (open == 0):
			return fmt.Errorf("build %d is %s with %d open jobs", b.ID, b.Status, open)
		}
		if awaiting, verdict := awaitingApproval(s.jobs.Get, s.builds.Get, b, s.version); s.version >= stateversion.AwaitingApproval &&
			!b.Status.Terminal() && (verdict != b.Verdict || awaiting && len(b.Entered) > 0 && !hasPlacedJob(s.jobs.Get, b)) {
			return fmt.Errorf("build %d: awaiting approval is %v and the verdict should be %s, but it has verdict %q and slots in %q", b.ID, awaiting, verdict, b.Verdict, b.Entered)
		}
		if !b.AwaitingSince.IsZero() && b.Outcome() != AwaitingApproval {
			return fmt.Errorf("build %d is %s, but has awaited approval since %s", b.ID, b.Outcome(), b.AwaitingSince)
		}
		if got, ok := s.keys.Get([]byte(b.Key)); !ok || (got == b.ID) == keys[b.Key] {
			return fmt.Errorf("the key of build %d does not lead to the newest build with that key", b.ID)
		}
		keys[b.Key] = true
		if _, ok := s.commits.Get(commitKey(b)); !ok {
			return fmt.Errorf("build %d is missing from the index of commits", b.ID)
		}
		if isPush(b.Key, &b.Commit) {
			if _, ok := s.pushes.Get(pushKey(b)); !ok {
				return fmt.Errorf("build %d is missing from the index of pushes", b.ID)
			}
			pushes++
		}
		if b.Status.Terminal() {
			ended++
		} else {
			live++
		}
	}
	if live != s.live.Len() || ended != s.endedCount || len(keys) != s.keys.Len() {
		return fmt.Errorf("%d live and %d ended builds, but the indexes have %d live, %d ended and %d keys", live,
			ended, s.live.Len(), s.endedCount, s.keys.Len())
	}
	if s.builds.Len() != s.commits.Len() {
		return fmt.Errorf("%d builds, the index of commits has %d", s.builds.Len(), s.commits.Len())
	}
	if pushes != s.pushes.Len() {
		return fmt.Errorf("%d builds of pushes, the index has %d", pushes, s.pushes.Len())
	}
	return nil
}

func (s *State) verifyJobs() error {
	queued, held, placed := 0, 0, 0
	it := s.jobs.Root().Iterator()
	for _, j, ok := it.Next(); ok; _, j, ok = it.Next() {
		a, tried := j.Current()
		if tried && a.N != len(j.Attempts) {
			return fmt.Errorf("job %s: attempt %d has the number %d", j.ID, len(j.Attempts), a.N)
		}
		onNode := j.Status.Placed() && !j.AwaitsDownstream()
		if onNode != (tried && a.Status.Placed()) {
			return fmt.Errorf("job %s is %s, but its attempt is %s", j.ID, j.Status, a.Status)
		}
		if j.CanceledAlone && j.Status.Terminal() && j.Status != Canceled {
			return fmt.Errorf("job %s was canceled, but is %s", j.ID, j.Status)
		}
		if !tokensAscend(j.Attempts) {
			return fmt.Errorf("job %s: fence tokens do not increase", j.ID)
		}
		if err := s.verifyWaiting(j); err != nil {
			return err
		}
		if got, ok := s.queued.Get(j.ID.key()); ok != (j.Status == Queued) || ok && got != j {
			return fmt.Errorf("job %s is %s, queued index: %v", j.ID, j.Status, ok)
		}
		if got, ok := s.held.Get(j.ID.key()); ok != (j.Status == Held) || ok && got != j {
			return fmt.Errorf("job %s is %s, held index: %v", j.ID, j.Status, ok)
		}
		if j.Status == Held {
			held++
		}
		if j.Status == Queued {
			queued++
		}
		if onNode {
			placed++
			if got, ok := s.placed.Get(placedKey(a.Node, j.ID)); !ok || got != j {
				return fmt.Errorf("job %s is missing from the index of node %s", j.ID, a.Node)
			}
		}
	}
	if held != s.held.Len() {
		return fmt.Errorf("%d held jobs, but the index has %d", held, s.held.Len())
	}
	if queued != s.queued.Len() || placed != s.placed.Len() {
		return fmt.Errorf("%d queued and %d placed jobs, but the indexes have %d and %d", queued, placed, s.queued.Len(), s.placed.Len())
	}
	return nil
}

// verifyWaiting checks that a blocked or held job has a reason to wait, and that a blocked, held or skipped job has
// no attempts unless it was interrupted.
func (s *State) verifyWaiting(j *Job) error {
	switch j.Status {
	case Blocked:
		if r, _ := checkNeeds(s.jobs.Get, j, s.version); r != needsPending {
			return fmt.Errorf("job %s is blocked, but its dependencies have ended", j.ID)
		}
	case Held:
		if j.Kind == KindPlan {
			break // see verifyForkApprovals
		}
		if r, _ := checkNeeds(s.jobs.Get, j, s.version); r != runnable || j.ApprovedBy != "" || !j.RequiresApproval() {
			return fmt.Errorf("job %s is held, but is not awaiting approval", j.ID)
		}
	case Skipped:
	default:
		return nil
	}
	if n := len(j.runAttempts()); n > 0 && !j.Interrupted {
		return fmt.Errorf("job %s is %s, but has %d attempts", j.ID, j.Status, n)
	}
	return nil
}

// tokensAscend reports whether the fence tokens of the attempts strictly increase. External systems rely on this.
func tokensAscend(attempts []Attempt) bool {
	for i := 1; i < len(attempts); i++ {
		a, b := attempts[i-1].Token, attempts[i].Token
		if a.Epoch > b.Epoch || a.Epoch == b.Epoch && a.Index >= b.Index {
			return false
		}
	}
	return true
}

func (s *State) verifyNodes() error {
	for n := range s.Nodes() {
		var sum pipeline.Resources
		placed := 0
		for j := range s.Placed(n.ID) {
			r := j.Request()
			sum.CPU, sum.Memory, sum.Disk = sum.CPU+r.CPU, sum.Memory+r.Memory, sum.Disk+r.Disk
			placed++
		}
		if sum != n.Reserved || placed != n.Placed {
			return fmt.Errorf("node %s records %+v reserved by %d jobs, want %+v by %d", n.ID, n.Reserved, n.Placed, sum, placed)
		}
	}
	return s.verifyRemovedNodes()
}
