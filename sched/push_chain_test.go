package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/pipeline"
)

const appRepoURL = "https://forge.test/acme/api.git"

// appRepo is a repository of a GitHub App. Each of its builds has a job that may push.
type appRepo struct {
	t       *testing.T
	state   *fsm.State
	running []fsm.AttemptRef
	elapsed time.Duration // besides a second for each command
}

func newAppRepo(t *testing.T) *appRepo {
	r := &appRepo{t: t, state: fsm.New()}
	r.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	r.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n1", Incarnation: 1, Capacity: pipeline.Resources{CPU: 64000, Memory: 64 << 30},
	}}})
	r.apply(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: "forge/forge.test", Kind: fsm.KindGitHub, URL: "https://forge.test/api/v3", Sealed: []byte("key"),
		Connection: &fsm.ForgeConnection{WebURL: "https://forge.test", AppID: 1, Account: "ci"},
	}}})
	r.apply(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: appRepoURL, DefaultBranch: "main", By: "ann"}})
	return r
}

func (r *appRepo) apply(c fsm.Command) fsm.Result {
	r.t.Helper()
	c.At = time.Unix(int64(r.state.Index()), 0).Add(r.elapsed)
	next, results := fsm.Apply(r.state, r.state.Index()+1, 1, []fsm.Command{c})
	if results[0].Err != nil {
		r.t.Fatal(results[0].Err)
	}

	r.state = next
	return results[0]
}

func (r *appRepo) assign(id fsm.JobID) fsm.AttemptRef {
	r.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
	j, _ := r.state.Job(id)
	return j.Ref(j.Attempts[0])
}

// push adds a build and starts its job, unless the build is part of a loop.
func (r *appRepo) push(login, branch string) (loops bool) {
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: appRepoURL, SHA: fmt.Sprint(r.state.Index()),
		Ref: "refs/heads/" + branch, Event: fsm.EventPush, Pusher: login,
	}
	return r.pushCommit(c)
}

func (r *appRepo) pushCommit(c fsm.Commit) (loops bool) {
	id := r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
	plan := r.assign(fsm.JobID{Build: id})
	if Work(r.state, plan).Workflow.Run.Loops {
		return true
	}

	writes := &credential.Spec{Permissions: credential.Permissions{"contents": credential.Write}}
	r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan, Outcome: fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "bump", Credentials: writes}}},
		Ref: &fsm.RefCheck{Head: c.SHA}, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: c.SHA},
	}}})
	r.running = append(r.running, r.assign(fsm.JobID{Build: id, Seq: 1}))
	return false
}

func TestChainOfPushesByJobsEnds(t *testing.T) {
	// u is a user's push, j a job's push to main, and b one to a new branch. A dot ends the oldest job. ! follows a push
	// that is stopped.
	for name, history := range map[string]string{
		"a job always pushes":           "uj.j.j.j!",
		"webhooks follow the job":       "u.j.j.j.j!",
		"each push has a new branch":    "ub.b.b.b!",
		"a user starts a new chain":     "uj.j.j..uj.j.j.j!",
		"one job pushes many refs":      "ubbbbbb",
		"a branch's loop is not main's": "ub.b.b.j",
	} {
		r := newAppRepo(t)
		for i, event := range history {
			loops := false
			switch event {
			case 'u':
				loops = r.push("ann", "main")
			case 'j':
				loops = r.push("ci[bot]", "main")
			case 'b':
				loops = r.push("ci[bot]", fmt.Sprint("topic", i))
			case '.':
				r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.running[0], Outcome: fsm.Outcome{Status: fsm.Passed}}})
				r.running = r.running[1:]
			}

			if loops != (history[i+1:] == "!") {
				t.Fatalf("%s: after %s, loops = %t", name, history[:i+1], loops)
			}
		}
	}
}
