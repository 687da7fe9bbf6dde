package sched

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
)

func TestChainOfPushesWithStoredTokenEnds(t *testing.T) {
	// The token is ann's. u is her own push, j that of the newest job, and b that job's push to a new branch. A dot ends
	// the oldest job. ! follows a push that is stopped.
	for name, history := range map[string]string{
		"a job always pushes":           "uj.j.j.j!",
		"jobs end long after the push":  "ujjj.j!",
		"a user pushes during builds":   "uuuuuu",
		"a user pushes after a job":     "uj.uuuuu",
		"a user starts a new chain":     "uj.j.j..uj.j.j.j!",
		"a branch's loop is not main's": "ub.b.b.j",
	} {
		r := newAppRepo(t)
		token := fsm.Secret{Repo: "acme/api", Name: credential.ForgeTokenName, Sealed: []byte("token"), By: "ann"}
		r.apply(fsm.Command{SetSecret: &fsm.SetSecret{Secret: token}})
		created := make(map[fsm.AttemptRef][]string)

		for i, event := range history {
			c := fsm.Commit{
				Repo: "acme/api", CloneURL: appRepoURL, SHA: fmt.Sprintf("%040d", i+1),
				Ref: "refs/heads/main", Event: fsm.EventPush, Pusher: "ann", Author: "ann",
			}
			if event == 'b' {
				c.Ref = fmt.Sprint("refs/heads/topic", i)
			}
			if event == 'j' || event == 'b' {
				c.Author = "job"
				created[r.running[len(r.running)-1]] = []string{c.SHA}
			}

			loops := false
			if event == '.' {
				outcome := fsm.Outcome{Status: fsm.Passed, Commits: created[r.running[0]]}
				r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.running[0], Outcome: outcome}})
				r.running = r.running[1:]
			} else {
				loops = r.pushCommit(c)
			}

			if loops != (history[i+1:] == "!") {
				t.Fatalf("%s: after %s, loops = %t", name, history[:i+1], loops)
			}
			if loops {
				checkOtherRefsRun(t, r, c)
			}
		}
	}
}

// checkOtherRefsRun checks that a user can still tag the commit of a stopped push, or start a branch at it.
func checkOtherRefsRun(t *testing.T, r *appRepo, c fsm.Commit) {
	t.Helper()
	creator := r.running[len(r.running)-1]
	r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: creator, Outcome: fsm.Outcome{
		Status: fsm.Passed, Commits: []string{c.SHA},
	}}})

	branch, tag := c, c
	branch.Ref = "refs/heads/fix"
	tag.Ref = "refs/tags/v1"
	tag.Event = fsm.EventTag
	if r.pushCommit(branch) || r.pushCommit(tag) {
		t.Error("another ref at the commit was stopped")
	}
}
