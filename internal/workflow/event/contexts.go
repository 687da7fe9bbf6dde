package event

import (
	"cmp"
	"path"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Contexts returns an object with the contexts github and vars of a job. The members of github that describe the job's
// machine, its token and its current step are missing. narwhalURL is the server of a repository that has no forge.
func Contexts(w *link.Work, build fsm.BuildID, narwhalURL string) expr.Value {
	c, run := w.Commit, runOf(w, build, narwhalURL)
	name, fullRef := Name(c), ref(c)
	refType, headRef, baseRef := "branch", "", ""
	switch {
	case name == PullRequest:
		headRef, baseRef = headBranch(c), baseBranch(w)
	case c.Tag() != "":
		refType = "tag"
	}
	stored := recordOf(c)
	event := withRunLink(eventPayload(w, run, stored), c, narwhalURL)
	github := expr.Strings(map[string]string{
		"event_name": name, "sha": cmp.Or(w.Merge.SHA, c.SHA), "ref": fullRef, "ref_name": shortRef(fullRef),
		"ref_type": refType, "head_ref": headRef, "base_ref": baseRef,

		"repository": run.Repository, "repository_id": run.RepositoryID, "repository_owner": owner(run.Repository),
		"repository_owner_id": event.Get("repository", "owner", "id").String(), "repositoryUrl": cloneURL(run),
		"server_url": run.ServerURL, "api_url": run.APIURL, "graphql_url": graphQLURL(run),

		"actor": run.Actor, "actor_id": event.Get("sender", "id").String(), "triggering_actor": run.TriggeringActor,
		"run_id": strconv.FormatUint(run.ID, 10), "run_number": strconv.FormatUint(run.ID, 10),
		"run_attempt": strconv.Itoa(run.Attempt), "retention_days": "90", "secret_source": secretSource(w),
	}).With("ref_protected", expr.Boolean(run.Protected && name != PullRequest)).With("event", event)
	contexts := withGitHub(expr.Map(), github).With("vars", expr.Strings(w.Variables))
	contexts = expr.WithUnknown(contexts, stored.unknownPaths(w, run), stored.whyUnknown(c))
	if w.Spec != nil && w.Spec.Workflow != nil {
		return WithWorkflow(contexts, w.Spec.Workflow)
	}
	return contexts
}

// PipelineContexts is Contexts for a job of narwhal.yml, or for a plan job that reads that file. A manual build is a
// workflow_dispatch unless it simulates another event, and github.sha is a merge result only with clone.merge.
func PipelineContexts(w *link.Work, build fsm.BuildID, narwhalURL string) expr.Value {
	own := *w
	if cmp.Or(w.Commit.WhenEvent, w.Commit.Event) == fsm.EventManual {
		own.Commit.Workflow = pipeline.FileNames()[0]
	}
	if w.Spec == nil || !w.Spec.Clone.Merge {
		own.Merge = fsm.Merge{}
	}
	contexts := Contexts(&own, build, narwhalURL)
	if w.Spec == nil {
		return contexts
	}
	return w.Spec.Runtime.Describe(contexts)
}

// WithWorkflow returns a result of Contexts with the members of github that describe a job and its workflow. It reads
// File, Workflow, Key and EventInputs. github.job is null if Key is empty.
func WithWorkflow(contexts expr.Value, spec *jobspec.Spec) expr.Value {
	github := spec.Describe(contexts).Get("github")
	if name := github.Get("event_name").String(); name == Dispatch || name == Schedule {
		github = github.With("event", github.Get("event").With("workflow", expr.Str(spec.File)))
	}
	return withGitHub(contexts, github)
}

// withGitHub sets the github context, also under the names that it has on Gitea and Forgejo.
func withGitHub(contexts, github expr.Value) expr.Value {
	for _, name := range []string{"github", "gitea", "forge", "forgejo"} {
		contexts = contexts.With(name, github)
	}
	return contexts
}

// runOf returns the leader's facts about the build, with defaults for those that it lacks.
func runOf(w *link.Work, build fsm.BuildID, narwhalURL string) (run jobspec.Run) {
	if w.Workflow != nil {
		run = w.Workflow.Run
	}
	run.ID, run.Attempt = cmp.Or(run.ID, uint64(build)), max(run.Attempt, 1)
	run.Actor = cmp.Or(run.Actor, w.Commit.Pusher, w.Commit.Author, "narwhal")
	run.TriggeringActor = cmp.Or(run.TriggeringActor, run.Actor)
	run.ServerURL = cmp.Or(run.ServerURL, narwhalURL, "http://narwhal.localhost")
	run.APIURL = cmp.Or(run.APIURL, run.ServerURL+"/api/v3") // without one, actions send their token to api.github.com
	if run.Repository = cmp.Or(run.Repository, w.Commit.Repo); !strings.Contains(run.Repository, "/") {
		run.Repository = "local/" + run.Repository // actions require an owner
	}
	return run
}

// shortRef returns a ref without its first two parts, such as refs/heads.
func shortRef(ref string) string {
	parts := strings.SplitN(ref, "/", 3)
	return parts[len(parts)-1]
}

func owner(repository string) string { return path.Dir(repository) }

func cloneURL(run jobspec.Run) string { return run.ServerURL + "/" + run.Repository + ".git" }

// graphQLURL returns "" for Gitea and Forgejo, which have no such API.
func graphQLURL(run jobspec.Run) string {
	if run.Forge == string(fsm.KindGitea) {
		return ""
	}
	return strings.TrimSuffix(strings.TrimSuffix(run.APIURL, "/v3"), "/v4") + "/graphql"
}

func secretSource(w *link.Work) string {
	if w.FromFork() {
		return "None"
	}
	if w.Workflow != nil && w.Workflow.Run.FromBot {
		return "Dependabot"
	}
	return "Actions"
}
