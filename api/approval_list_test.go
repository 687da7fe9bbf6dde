package api_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// approvalPath returns the request that approves a job or one of its steps.
func approvalPath(id fsm.JobID, step string) string {
	return fmt.Sprintf("/api/v1/jobs/%s/approve?step=%s", id, step)
}

// addApprovals adds decisions that only some callers, or none, may make.
func (w *accessWorld) addApprovals() {
	manual := pipeline.When{Manual: true}
	w.Must(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: accessRepo, Name: "staging", ForbidSelfApproval: new(true)}})
	w.Must(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: accessRepo, Name: "closed"}})
	steps := []pipeline.Step{{Name: "send", When: manual}}
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "own", By: "token-developer-of-repo", Commit: fsm.Commit{
		Repo: accessRepo, CloneURL: accessURL, SHA: sha, Ref: "refs/heads/main", Event: fsm.EventManual,
		Author: "person-developer-of-repo",
	}}}).Build
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{
		Status: fsm.Passed, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: sha},
		Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
			{Name: "plain step", Steps: steps}, {Name: "production step", Environment: "production", Steps: steps},
			{Name: "stage", Environment: "staging", When: manual}, {Name: "refused", Environment: "closed", When: manual},
		}},
	})
	w.Must(fsm.Command{DecideJob: &fsm.DecideJob{Job: job(id, 2), Approve: true, By: "ann"}})
	for _, waiting := range []fsm.JobID{job(id, 1), job(id, 2)} {
		w.Assign(waiting, "a")
		w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(waiting), Waiting: []string{"send"}}})
	}
	w.Must(fsm.Command{SetEnvironment: &fsm.SetEnvironment{
		Repo: accessRepo, Name: "closed", Restriction: &fsm.Restriction{Refs: []string{"refs/tags/*"}},
	}})
	var snapshot bytes.Buffer
	if _, err := w.node.State().WriteTo(&snapshot); err != nil {
		w.T.Fatal(err)
	}
	w.initial = snapshot.Bytes()
}

// The repository is public, so that every caller can read what only some may approve.
func TestApprovalsAreThoseThatTheCallerMayApprove(t *testing.T) {
	w := newAccessWorld(t, true)
	w.addApprovals()
	var waiting []string
	for b := range w.node.State().Builds(0) {
		for j := range w.node.State().Jobs(b.ID) {
			if a, _ := j.Current(); j.Status == fsm.Held || len(a.Waiting) > 0 {
				waiting = append(waiting, approvalPath(j.ID, strings.Join(a.Waiting, "")))
			}
		}
	}
	slices.Sort(waiting)
	counts := map[string]int{}
	for _, caller := range w.callers {
		var list api.ApprovalList
		if resp := w.send(accessRequest{"GET", "/api/v1/approvals", ""}, caller); resp.status == http.StatusOK {
			if err := json.Unmarshal([]byte(resp.body), &list); err != nil {
				t.Fatal(err)
			}
		}
		var listed, accepted []string
		for _, a := range list.Approvals {
			listed = append(listed, approvalPath(a.Job, a.Step))
		}
		for _, path := range waiting {
			if w.send(accessRequest{"POST", path, ""}, caller).status == http.StatusOK {
				accepted = append(accepted, path)
			}
		}
		if slices.Sort(listed); !slices.Equal(listed, accepted) {
			t.Errorf("%s: listed %q, but may approve %q", caller.name, listed, accepted)
		}
		counts[caller.name] = len(listed)
		header := fmt.Sprintf(`<span class="count">%d<`, len(listed))
		page := w.send(accessRequest{"GET", "/repos", ""}, caller).body
		if strings.Contains(page, `class="count"`) != (len(listed) > 0) || len(listed) > 0 && !strings.Contains(page, header) {
			t.Errorf("%s: the header's count is not %d", caller.name, len(listed))
		}
	}
	for caller, want := range map[string]int{
		"person-approver": 7, "token-admin-of-all": 5, "token-developer-of-repo": 4, "person-developer-of-repo": 4,
		"token-admin-of-other": 0, "person-approver-but-reader": 0, "person-reader-but-admin-of-other": 0,
	} {
		if counts[caller] != want {
			t.Errorf("%s has %d of %d approvals, want %d", caller, counts[caller], len(waiting), want)
		}
	}
}

func TestApprovalsAreListedOldestFirst(t *testing.T) {
	now := time.Now().UTC()
	start := now
	w, n := newSettingsWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	push := func(jobs ...pipeline.Job) fsm.BuildID {
		now = now.Add(time.Minute)
		id := w.Build()
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
		return id
	}
	manual := pipeline.When{Manual: true}
	slow := push(pipeline.Job{Name: "test"}, pipeline.Job{Name: "ship", Needs: []string{"test"}, When: manual})
	approved := push(pipeline.Job{Name: "ship", When: manual})
	w.Must(fsm.Command{DecideJob: &fsm.DecideJob{Job: job(approved, 1), Approve: true, By: "ann"}})
	steps := push(pipeline.Job{Name: "send", Steps: []pipeline.Step{{Name: "east", When: manual}, {Name: "west", When: manual}}})
	w.Assign(job(steps, 1), "a")
	w.Must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.Ref(job(steps, 1)), Waiting: []string{"east", "west"}}})
	now = now.Add(time.Minute)
	w.Assign(job(slow, 1), "a")
	w.Finish(job(slow, 1), fsm.Outcome{Status: fsm.Passed})

	want := func(want ...string) {
		t.Helper()
		var got []string
		for cursor := ""; ; {
			var list api.ApprovalList
			n.Call("GET", "/api/v1/approvals?limit=2&cursor="+cursor, "").Want(200).Decode(&list)
			for _, a := range list.Approvals {
				got = append(got, fmt.Sprintf("%s %s#%d %s %s %t", a.Kind, a.Job, a.Attempt, a.Step, a.Since.Sub(start), a.Interrupted))
			}
			if list.Total != len(want) {
				t.Errorf("total = %d, want %d", list.Total, len(want))
			}
			if cursor = list.Next; cursor == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	want("step 3.1#1 east 3m0s false", "step 3.1#1 west 3m0s false", "job 1.2#0  4m0s false")
	w.Must(fsm.Command{DecideStep: &fsm.DecideStep{Job: job(steps, 1), Step: "east", Approve: true, By: "ann"}})
	want("step 3.1#1 west 3m0s false", "job 1.2#0  4m0s false")
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: steps, By: "ann"}})
	want("job 1.2#0  4m0s false")
	now = now.Add(time.Minute)
	w.Must(fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 1}}) // a restore withdraws the approval
	want("job 1.2#0  4m0s true", "job 2.1#0  5m0s true")
	n.Call("GET", "/api/v1/approvals?cursor=*", "").WantProblem(422, api.CodeInvalid)
}
