package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// checklistTimeout and listRefsTimeout together stay below the time that a node waits for a forwarded request.
const checklistTimeout = 45 * time.Second

// Checklist says what the files of a repository's default branch would run, and what they still need.
type Checklist struct {
	Repo  string          `json:"repo"`
	Ref   string          `json:"ref"`
	SHA   string          `json:"sha"`
	Ready bool            `json:"ready" doc:"No failure concerns a push of this ref, except those of the kind setting"`
	Files []ChecklistFile `json:"files"`
	Items []ChecklistItem `json:"items" doc:"In the order in which to run their commands"`
}

// ChecklistFile describes a workflow or the pipeline, as it is after the commands of the items.
type ChecklistFile struct {
	Path   string   `json:"path"`
	Events []string `json:"events,omitempty" doc:"The events that run its jobs here"`
	Jobs   []string `json:"jobs,omitempty" doc:"The jobs that run here"`
	NotRun []string `json:"not_run,omitempty" doc:"Its events, jobs and steps that stay at the forge, each with the reason"`
}

// ChecklistItem is one thing that a repository lacks.
type ChecklistItem struct {
	Kind    string      `json:"kind" doc:"file, job, step, label, grant, environment, secret, variable, node, check or setting; more may be added"`
	Name    string      `json:"name"`
	Result  CheckResult `json:"result" enum:"warning,failure"`
	Message string      `json:"message"`
	Jobs    []string    `json:"jobs,omitempty" doc:"The jobs that it concerns"`
	Command string      `json:"command,omitempty" doc:"A command for a POSIX shell that supplies it. Replace the words VALUE and USER"`
}

type checklistHandler struct {
	resolver *refResolver
	compute  func(context.Context, *fsm.State, fsm.Commit) (Checklist, error)
}

func (h *checklistHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-checklist", Method: http.MethodGet, Path: prefix + "/checklist", Tags: []string{"repositories"},
		Summary: "List what a repository needs before its builds can pass",
		Description: "Plans the files of the default branch for each of their events, and reads the branch's rules at " +
			"GitHub. It fetches their actions, runs no step, and takes up to a minute.",
		Middlewares: reg.routed(onReplica),
	}, h.show)
}

func (h *checklistHandler) show(ctx context.Context, in *struct {
	ReadInput
	Repo string `query:"repo" required:"true" minLength:"1" maxLength:"1024"`
},
) (*struct{ Body Checklist }, error) {
	s := stateOf(ctx)
	if h.compute == nil || s.Version() < stateversion.SafeDefaults {
		return nil, problem(http.StatusConflict, CodeConflict, "there is no checklist until all nodes are upgraded")
	}

	repo, err := startableRepo(ctx, requestedRepo(ctx, s, in.Repo))
	if err != nil {
		return nil, err
	}
	head, _, err := h.resolver.resolve(ctx, repo, "")
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, checklistTimeout)
	defer cancel()

	list, err := h.compute(ctx, s, fsm.Commit{
		Repo: repo.Name, CloneURL: repo.CloneURL, Forge: repo.Forge, SHA: head.SHA, Ref: head.Ref, Event: fsm.EventPush,
	})
	switch {
	case err == nil:
		return &struct{ Body Checklist }{list}, nil
	case ctx.Err() != nil:
		return nil, problem(http.StatusBadGateway, CodeRemoteFailed,
			"%s and its actions were not fetched within %s; try again, which reuses the finished fetches",
			repo.Name, checklistTimeout)
	}
	return nil, problem(http.StatusBadGateway, CodeRemoteFailed, "cannot plan %s: %s", repo.Name, err)
}
