package outcomes

// This file restores the real state.

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/sched"
)

// restore starts a new generation and reconnects the nodes. If survive is true, they still run their attempts.
func (c *cluster) restore(survive bool) {
	c.must(fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: max(c.state.Epoch(), 1) + 1}})
	var lost []fsm.Command
	for n := range c.state.Nodes() {
		hello := &link.Hello{Node: *n}
		for j := range c.state.Placed(n.ID) {
			if survive {
				hello.Runs = append(hello.Runs, c.attempts[j.ID].ref)
			}
		}
		lost = append(lost, sched.UnstartedAttempts(c.state, hello)...)
	}
	for _, command := range lost {
		c.settle()
		c.must(command)
	}
}

// listRemotes records a catch-up that has found nothing.
func (c *cluster) listRemotes() {
	for r := range c.state.Remotes() {
		c.must(fsm.Command{SeeHeads: &fsm.UpdateRefs{Repo: r.Repo, CloneURL: r.CloneURL, Done: true}})
	}
}

// findLostPushes submits the pushes whose builds only the original has, as catch-up does.
func (c *cluster) findLostPushes(original *fsm.State) {
	backup := c.state
	for _, b := range slices.Backward(slices.Collect(original.Builds(0))) {
		_, isWatched := backup.Remote(b.Commit.Repo)
		if _, isKnown := backup.Build(b.ID); isKnown || !isWatched || !b.IsPush() {
			continue
		}

		commit := b.Commit
		commit.Delivery = ""
		c.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit, Missed: true}})
	}
}

// checkBackup restores an earlier state in a copy of the cluster, and lets all jobs pass without an approval. The
// environments keep what was deployed since, so any deployment could go backwards, and none may start. That also holds
// for the lost pushes if an admin confirms the restore before they are found.
func (c *comparison) checkBackup(back int) error {
	return errors.Join(c.checkRestored(back, false), c.checkRestored(back, true))
}

func (c *comparison) checkRestored(back int, confirm bool) error {
	restored := *c.cluster
	restored.state, restored.attempts = c.backups[max(0, len(c.backups)-1-back)], map[fsm.JobID]*attempt{}
	restored.now, restored.calendar = restored.now.Add(time.Hour), sched.NewCalendar()
	restored.restore(false)
	restored.settle()
	if confirm {
		restored.must(fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{By: "admin"}})
		restored.findLostPushes(c.cluster.state)
	} else {
		restored.now = restored.now.Add(time.Hour) // schedules become due in the copy
	}

	for {
		restored.settle()
		var next *fsm.Job
		for b := range restored.state.Builds(0) {
			for j := range restored.state.Jobs(b.ID) {
				if j.Environment() != "" && j.StartedAt.After(c.cluster.now) {
					return fmt.Errorf("after the restore, job %s (%s) deploys to %s without an approval", j.ID, j.Name, j.Environment())
				}
				if isRunning(j) {
					next = j
				}
			}
		}
		if next == nil {
			return restored.state.Verify()
		}
		restored.finish(next, c.passingExit(next))
	}
}

// passingExit returns an exit for a job of a restored cluster, whose build the model may not have.
func (c *comparison) passingExit(j *fsm.Job) *event {
	e := &event{Flag: true, Count: 2}
	for _, b := range slices.Backward(c.model.builds) {
		if known := b.job(j.Name); known != nil && b.ref.repo == j.Repo {
			e.generated = jobsText(known.def.Generate, variant{})
		}
	}
	return e
}
