package planner

import (
	"context"
	"io/fs"

	"github.com/codepr/narwhal/internal/workflow/actions"
	workflows "github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/pipeline"
)

// lastAttempt is the attempt after which the leader no longer retries a failed checkout.
const lastAttempt = 3

// resolver returns the plan job's resolver of actions.
func (p *Planner) resolver() *actions.Resolver {
	if p.actions == nil {
		waitHasEnded := p.work.OutageTries > 0 && !p.work.MayWait

		p.actions = &actions.Resolver{Client: p.cfg.Actions, CheckIdentity: p.checkIdentity}
		p.actions.LastAttempt = p.attempt-p.work.OutageTries >= lastAttempt || waitHasEnded
		p.actions.MayWait = p.work.MayWait
		p.actions.Work = new(p.verifiedWork())
	}
	return p.actions
}

// withActions lets the plan of in resolve actions and the reusable workflows of other repositories.
func (p *Planner) withActions(ctx context.Context, in workflows.Input) workflows.Input {
	r := p.resolver()
	in.Open = func(file, uses string) (pipeline.Tree, error) {
		tree, _, err := r.OpenWorkflow(ctx, file, uses)
		if err != nil && !actions.IsTransient(err) {
			err = pipeline.RepoError(uses + ": " + err.Error())
		}
		return tree, err
	}
	in.Prepare = func(job *pipeline.Job, steps workflows.Steps) error {
		all := actions.Steps{File: steps.File, List: steps.List, Tree: in.Tree, Contexts: steps.Contexts}
		if steps.Repo != "" {
			_, origin, err := r.OpenWorkflow(ctx, job.Workflow.File, steps.Repo)
			if err != nil {
				return err
			}
			all.Origin = &origin
		}
		return r.Pin(ctx, job, all)
	}
	return in
}

// cachedTree reads each file and directory once, because Resolver.Overlap repeats a plan.
type cachedTree struct {
	tree  pipeline.Tree
	files map[string][]byte
	dirs  map[string]map[string]fs.FileMode
}

func newCachedTree(tree pipeline.Tree) cachedTree {
	return cachedTree{tree, make(map[string][]byte), make(map[string]map[string]fs.FileMode)}
}

func (t cachedTree) ReadFile(path string) ([]byte, error) {
	return readCached(t.files, path, t.tree.ReadFile)
}

func (t cachedTree) ReadDir(path string) (map[string]fs.FileMode, error) {
	return readCached(t.dirs, path, t.tree.ReadDir)
}

func readCached[T any](cache map[string]T, path string, read func(string) (T, error)) (T, error) {
	if result, ok := cache[path]; ok {
		return result, nil
	}

	result, err := read(path)
	if err == nil {
		cache[path] = result
	}
	return result, err
}
