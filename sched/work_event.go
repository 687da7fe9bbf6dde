package sched

import (
	"cmp"
	"maps"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

// workflowRun returns the facts about b that the github context needs.
func workflowRun(s *fsm.State, b *fsm.Build) jobspec.Run {
	site, first := origin.SiteOf(s, b.Commit), firstRun(s, b)
	run := jobspec.Run{
		ID: uint64(first), Attempt: 1, TriggeringActor: actorOf(b), Protected: s.OnProtectedRef(b.Commit),
		Forge: string(site.Kind), ServerURL: site.WebURL, APIURL: site.APIURL, Repository: site.Path,
		SentByApp: pushedByJob(s, b),
	}
	if b.Jobs == 1 {
		addSender(&run, s, b)
	}
	if original, ok := s.Build(first); ok {
		run.Actor = actorOf(original)
	}
	if repo, ok := s.Repo(b.Commit.Repo); ok {
		run.RepositoryID = repo.ForgeID
		run.IsFork = repo.IsFork
		run.Private = repo.Private
	}
	for other := range s.Builds(b.ID + 1) {
		if other.ID <= first {
			break
		}
		if other.RetryOf != 0 && firstRun(s, other) == first {
			run.Attempt++
		}
	}
	return run
}

// addRun adds the facts about the run of a job's workflow to w, which must have its variables.
func addRun(w *link.Work, b *fsm.Build, j *fsm.Job) {
	if w.Workflow == nil {
		return
	}
	w.Workflow.Numbering = b.Numbering
	if j.Spec == nil || j.Spec.Workflow == nil {
		return
	}

	debug := b.Debug
	if run, ok := b.Run(j.Spec.Workflow.File); ok {
		w.Workflow.Run.Attempt = run.Attempt
		debug = run.Debug
	}
	if debug && j.Kind == fsm.KindRun { // as a variable, which the workers of every release read
		variables := make(map[string]string)
		maps.Copy(variables, w.Variables)
		variables["ACTIONS_STEP_DEBUG"] = "true"
		w.Variables = variables
	}
}

// firstRun returns the oldest known build that b is or retries. That build may be archived.
func firstRun(s *fsm.State, b *fsm.Build) fsm.BuildID {
	oldest := originalOf(s, b)
	return cmp.Or(oldest.RetryOf, oldest.ID)
}

// originalOf returns the oldest build in the state that b is or retries.
func originalOf(s *fsm.State, b *fsm.Build) *fsm.Build {
	if old, ok := s.Build(b.RetryOf); ok {
		return originalOf(s, old)
	}
	return b
}

// actorOf returns the login of the user who has started b, or "".
func actorOf(b *fsm.Build) string {
	if b.DispatchedBy != nil {
		return jobspec.DispatchActor
	}
	return b.By
}
