package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/link"
)

// remoteRepo is the repository whose branch the remote models.
const remoteRepo = "acme/ordered"

// remote models one branch on a forge. It gets new commits and rollbacks, and its webhooks are
// delayed, reordered and repeated.
type remote struct {
	w       *world
	history []string // the branch's head after each push
	newIDs  []string // the commits of redeliveries that got a new ID
	pending int      // webhooks that have not been sent yet
	sent    int      // delivery IDs used so far

	otherHeads map[string]string // the head of the branch in each other repository, which scheduled builds look up
}

// begin starts a series of pushes as soon as the state version supports push ordering.
func (r *remote) begin() {
	w := r.w
	if w.healed {
		return
	}
	if w.check.newest.Version() < stateversion.Order {
		w.after(time.Second, r.begin)
		return
	}
	for range 4 + w.rng.IntN(5) {
		r.pending++
		w.after(w.between(0, 12*time.Second), r.push)
	}
}

func (r *remote) head() string { return r.history[len(r.history)-1] }

func (r *remote) push() {
	w := r.w
	// The state can order pushes only relative to a known one, so later pushes wait for the first build.
	if len(r.history) > 0 && len(r.builds()) == 0 {
		w.after(w.between(0, 5*time.Second), r.push)
		return
	}
	r.pending--
	previous, sha := strings.Repeat("0", 40), fmt.Sprintf("%040x", 0x1000+len(r.history))
	if len(r.history) > 0 {
		previous = r.head()
		if old := r.history[w.rng.IntN(len(r.history))]; old != previous && w.chance(0.5) {
			sha = old
			w.result.Rollbacks++
		}
	}
	r.history = append(r.history, sha)
	w.logf("the branch moves from %s to %s", previous[36:], sha[36:])
	c := fsm.Commit{
		Repo: remoteRepo, CloneURL: "https://git.example/" + remoteRepo, Forge: "github", Event: fsm.EventPush,
		Ref: "refs/heads/main", SHA: sha, Previous: previous, Delivery: r.nextID(),
	}
	r.send(c)
	if w.chance(0.3) {
		if len(r.history) > 1 && w.chance(0.3) { // Gitea gives a redelivery a new ID
			c.Delivery, r.newIDs = r.nextID(), append(r.newIDs, sha)
		}
		r.send(c)
	}
}

func (r *remote) nextID() string {
	r.sent++
	return fmt.Sprint("delivery-", r.sent)
}

// send delivers a webhook, either immediately or after later pushes.
func (r *remote) send(c fsm.Commit) {
	w := r.w
	delay := w.between(0, 200*time.Millisecond)
	if w.chance(0.4) {
		delay = w.between(0, 10*time.Second)
	}
	r.pending++
	w.after(delay, func() {
		r.pending--
		w.clients.request(func() fsm.Command { return fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}} },
			func(result fsm.Result) {
				if result.Err != nil {
					w.fail("webhook %s is rejected: %v", c.Delivery, result.Err)
				}
				w.logf("webhook %s..%s is build %d (known: %v)", c.Previous[36:], c.SHA[36:], result.Build, result.Known)
			})
	})
}

// checkRef returns the result of a plan job's ref check at the current time.
func (r *remote) checkRef(work *link.Work) *fsm.RefCheck {
	if !work.CheckRef {
		return nil
	}
	if work.Commit.Repo != remoteRepo {
		return &fsm.RefCheck{Head: r.otherHeads[work.Commit.Repo]}
	}
	return &fsm.RefCheck{Head: r.head()}
}

// builds returns the branch's builds of pushes, oldest first.
func (r *remote) builds() []*fsm.Build {
	var builds []*fsm.Build
	for b := range r.w.check.newest.Builds(0) {
		if b.Commit.Repo == remoteRepo && b.Commit.Event == fsm.EventPush {
			builds = append(builds, b)
		}
	}
	slices.Reverse(builds)
	return builds
}

// checkOrder fails the run unless the builds that got jobs are in the order of the branch's history. A violation
// means that an older commit was built after a newer one, or that a redelivery was built.
func (r *remote) checkOrder() {
	rest := r.history
	allowed := make(map[string]int) // each push may be built once
	for _, sha := range r.history {
		allowed[sha]++
	}
	for _, sha := range r.newIDs { // if the branch was rolled back to its commit, this redelivery looks like the rollback
		if allowed[sha] > 1 {
			allowed[sha]++
		}
	}
	for _, b := range r.builds() {
		if b.Jobs == 1 {
			continue
		}
		sha := b.Commit.SHA
		at := slices.Index(rest, sha)
		if at < 0 {
			r.w.fail("build %d runs commit %s after a newer one", b.ID, sha[36:])
			return
		}
		if allowed[sha]--; allowed[sha] < 0 {
			r.w.fail("build %d runs commit %s more often than it was pushed", b.ID, sha[36:])
			return
		}
		rest = rest[at:]
	}
}

// checkHead fails the run unless the last build that was not superseded is of the branch's head.
func (r *remote) checkHead() {
	if len(r.history) == 0 {
		return
	}
	for _, b := range slices.Backward(r.builds()) {
		superseded := b.Jobs == 1 && b.Cause == fsm.CauseReplaced
		switch {
		case superseded:
			r.w.result.Superseded++
		case b.Commit.SHA == r.head() && b.Cause != fsm.CauseReplaced:
			return
		case b.Jobs > 1:
			r.w.fail("the branch is at %s, but its last build is %d of %s: %s %s",
				r.head()[36:], b.ID, b.Commit.SHA[36:], b.Status, b.Cause)
			return
		}
	}
	r.w.fail("the branch is at %s, which has no verdict", r.head()[36:])
}
