package api

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// suiteRetries returns the retries for "Re-run all checks": the newest build of each push, tag and pull request, if it
// has finished. builds are those of the commit, newest first.
func suiteRetries(builds []*fsm.Build) (retries []fsm.AddBuild) {
	seen := make(map[string]bool)
	for _, b := range builds {
		c := &b.Commit
		movesRef := slices.Contains([]fsm.Event{fsm.EventPush, fsm.EventTag, fsm.EventPullRequest}, c.StatusEvent())
		if !movesRef || c.Unverified || seen[c.Key()] || b.Status.Terminal() && (b.Unreported || b.StatusWithheld) {
			continue
		}
		seen[c.Key()] = true
		if b.Status.Terminal() {
			retries = append(retries, retryOf(b, ""))
		}
	}
	return retries
}

// checkRetries returns the retry for the re-run of one check run, or none if its jobs are running again already. id is
// the job or build that the check run describes. If that build has been retried, the re-run applies to the retry.
func checkRetries(view *history.View, builds []*fsm.Build, id string) ([]fsm.AddBuild, error) {
	job, notJob := fsm.ParseJobID(id)
	i := slices.IndexFunc(builds, func(b *fsm.Build) bool { return fmt.Sprint(b.ID) == id || notJob == nil && b.ID == job.Build })
	if i < 0 {
		return nil, problem(http.StatusNotFound, CodeNotFound,
			"the commit has no build or job %.40q: it may be past its retention; start a build with `narwhal start`", id)
	}
	latest := builds[i]
	for _, b := range slices.Backward(builds[:i]) {
		if b.RetryOf == latest.ID {
			latest = b
		}
	}
	s, retry := view.StateWith(builds[i].ID, latest.ID), retryOf(latest, "")
	jobs := slices.Collect(s.Jobs(latest.ID))
	if named, ok := s.Job(job); notJob == nil && ok {
		if same := sameJob(s, latest, named); same != nil && !same.Status.Terminal() {
			return nil, nil
		} else if same != nil {
			retry.RetryJob = same.ID.Seq
			return []fsm.AddBuild{retry}, nil
		}
	}
	retry.Failed = slices.ContainsFunc(jobs, func(j *fsm.Job) bool {
		return j.Status.Terminal() && j.Status != fsm.Skipped && !j.CountsAsPassed()
	})
	if !retry.Failed && !latest.Result().Terminal() {
		return nil, nil
	}
	return []fsm.AddBuild{retry}, nil
}

// checkRerun rejects the re-run of a build on which a restriction relies, by the rule for shells. Its sender may have no
// role in narwhal, and no right to push the build's ref. Any such user can cause the build of a pull request.
func checkRerun(view *history.View, id fsm.BuildID) error {
	s := view.StateWith(id)
	b, ok := s.Build(id)
	plan, planned := s.Job(fsm.JobID{Build: id})
	if !ok || !planned {
		return buildNotFound(id)
	}
	retry := *b
	retry.Verification = fsm.Verified // the retry may verify a commit that b has not
	if b.Commit.Event == fsm.EventPullRequest || s.ShellRestriction(&retry, plan) == "" {
		return nil
	}
	return problem(http.StatusForbidden, CodeForbidden,
		"restricted secrets, environments or triggers rely on the builds of %s; a developer can run `narwhal retry %d`",
		b.Commit.Ref, id)
}
