package steps

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

const (
	// maxDepth limits the nesting of composite actions, as at GitHub.
	maxDepth = 10
	// maxDeclared limits the steps of a job and of all its composite actions.
	maxDeclared = 10_000
)

// list holds the steps of the job, or of one use of a composite action.
type list struct {
	owner *step  // the step that uses the action; nil for the job
	file  string // in the repository; empty for an action of another one
	depth int
	steps []*step

	results expr.Value // the steps context

	// These are set each time that a stage of the action starts.
	inputs    expr.Value
	env       expr.Value // the variables of the owner, and of its owners
	github    expr.Value // the members of the github context that describe the action
	failed    bool
	cancelCtx context.Context // ends if the job is canceled after the stage has started

	// startedAfterEnd is true if the job had ended early before the stage started. Its steps then all run.
	startedAfterEnd bool
}

// step is a step with the state that its stages share.
type step struct {
	*workflow.Step
	list   *list
	id     string // github.action
	source jobspec.Uses
	title  string // as last evaluated

	action     *action    // nil until it is read
	inner      *list      // of a composite action
	container  *Container // of a Docker action with an image, once it has run
	state      map[string]string
	hasPre     bool
	hasPost    bool
	nativePost func(context.Context) error
}

func (r *runner) newList(owner *step, file string, declared []workflow.Step) (*list, error) {
	l := &list{owner: owner, file: file, results: expr.Map(), env: expr.ExactMap()}
	if owner != nil {
		l.depth = owner.list.depth + 1
	}
	r.declared += len(declared)
	switch {
	case l.depth > maxDepth:
		return nil, fmt.Errorf("composite actions are nested more than %d deep; check whether %s uses itself",
			maxDepth, owner.Uses)
	case r.declared > maxDeclared:
		return nil, fmt.Errorf("the job and its composite actions have more than %d steps; split the job", maxDeclared)
	}
	seen := make(map[string]int)
	for i := range declared {
		s := &step{Step: &declared[i], list: l, id: declared[i].ID, state: make(map[string]string)}
		s.source, _ = jobspec.ParseUses(s.Uses) // the reader has rejected an invalid one
		if s.id == "" {
			s.id = defaultID(s)
			seen[s.id]++
			if n := seen[s.id]; n > 1 {
				s.id += "_" + strconv.Itoa(n)
			}
		}
		l.steps = append(l.steps, s)
	}
	return l, nil
}

var notInID = lazyregexp.New(`[^\w-]`)

// defaultID returns GitHub's name for a step without an ID.
func defaultID(s *step) string {
	if s.source.Local || s.source.Self {
		return "__self"
	}
	return "__" + notInID.ReplaceAllString(cmp.Or(s.source.Repo, s.source.Docker, "run"), "_")
}

// findPreSteps returns the steps that have a pre step, or contain one. It reads the actions of other repositories.
// An action that cannot be read fails its step when that is reached.
func (r *runner) findPreSteps(l *list) (found []*step) {
	for _, s := range l.steps {
		if _, isHosted := r.hosted(s); isHosted {
			continue
		}
		if root, local := r.place(s); root == "" || local || r.load(s) != nil {
			continue
		}
		s.hasPre = s.action.Pre != "" || s.inner != nil && len(r.findPreSteps(s.inner)) > 0
		if s.hasPre {
			found = append(found, s)
		}
	}
	return found
}

// condition returns the "if" of a stage.
func (s *step) condition(at stage) string {
	switch {
	case at == mainStage:
		return s.If
	case at == preStage && s.action.PreIf != "":
		return s.action.PreIf
	case at == postStage && s.nativePost == nil && s.action.PostIf != "":
		return s.action.PostIf
	}
	return "always()"
}

// status returns github.action_status.
func (l *list) status() string {
	switch {
	case l.cancelCtx.Err() != nil:
		return statusCancelled
	case l.failed:
		return statusFailure
	}
	return statusSuccess
}
