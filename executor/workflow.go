package executor

// This file describes a workflow's job to the supervisor. Task.Workspace is the parent of all of the job's directories,
// so they share its mount, owner, disk limit and cleanup.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/supervise"
)

// Directories in the Task.Workspace of a workflow's job, in addition to those of package jobspec.
const (
	workflowWorkDir = "work" // the parent of the workspace
	workflowTempDir = "_temp"
	workflowToolDir = "_tool" // the tool cache of a job that cannot write to the standard one
	workflowHomeDir = "_home" // HOME in a container whose user is not root
)

// loadWorkflow sets t.workflow for a job with actions or expressions. It returns an outcome if the job cannot run.
func (t *Task) loadWorkflow() *fsm.Outcome {
	spec := t.Work.Spec.StepRuntime()
	if spec == nil {
		return nil
	}
	t.workflow = &steps.Job{Ports: spec.Ports, RunnerName: cmp.Or(t.Env["NARWHAL_NODE"], string(t.Node))}
	t.workflow.SkippedActions = spec.SkippedActions
	t.workflow.MissingActions = spec.MissingActions
	if w := t.Work.Workflow; w != nil {
		t.workflow.ArtifactClients = w.Actions.ArtifactClients
	}
	err := json.Unmarshal([]byte(spec.Program), &t.workflow.Program)
	if err == nil {
		t.workflow.Contexts, err = t.workflowContexts(t.workflow.Program.Needs)
	}
	if err != nil {
		return &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: fmt.Sprintf("%s: %v", spec.File, err)}
	}

	t.workflow.Contexts = event.WithJob(t.workflow.Contexts, spec, t.Ref.Job.Build, t.Env["NARWHAL_URL"])
	return nil
}

// workflowContexts returns the contexts that do not change while the job runs.
func (t Task) workflowContexts(needs []workflow.Need) (expr.Value, error) {
	own, err := expr.ParseJSON([]byte(cmp.Or(t.Work.Spec.StepRuntime().Contexts, "{}")))
	if err != nil {
		return own, fmt.Errorf("read the job's contexts: %w", err)
	}
	if t.Work.Spec.Workflow == nil {
		return event.PipelineContexts(&t.Work, t.Ref.Job.Build, t.Env["NARWHAL_URL"]).Merge(own), nil
	}
	var results []jobspec.Result
	if t.Work.Workflow != nil {
		results = t.Work.Workflow.Needs
	}
	contexts := event.Contexts(&t.Work, t.Ref.Job.Build, t.Env["NARWHAL_URL"])
	needed, err := workflow.NeedsContext(needs, results, contexts)
	return contexts.Merge(own).With("needs", needed), err
}

// stepsDir returns the directory in which the steps start. root is Task.Workspace as they see it.
func (t Task) stepsDir(root string) string {
	if t.Work.Spec.Workflow == nil {
		return root
	}
	// Tools such as Compose derive names from the directory's name, which on GitHub is the repository's.
	name := filepath.Base(t.workflow.Contexts.Get("github", "repository").String())
	if name == "." || !filepath.IsLocal(name) {
		name = "repository"
	}
	return filepath.Join(root, workflowWorkDir, name)
}

// addWorkflow creates the directories of a job with actions or expressions, and adds the job to spec. spec.Dir must be
// Task.Workspace as the steps see it, and attemptDir is Task.Dir in that form. It does nothing for other jobs.
func (t Task) addWorkflow(spec *supervise.Task, attemptDir string) error {
	if t.workflow == nil {
		return nil
	}
	if err := t.createWorkflowDirs(); err != nil {
		return fmt.Errorf("create the job's directories: %w", err)
	}
	job, root := *t.workflow, jobspec.Root(t.Work.Spec.Workflow, attemptDir, spec.Dir)
	job.Root, job.Checkout = root, filepath.Join(root, jobspec.CheckoutDir)
	job.CloneURL = t.Work.Commit.CloneURL
	if t.Work.Workflow != nil {
		job.OwnRef = t.Work.Workflow.OwnRef
	}
	job.Temp, job.ToolCache = filepath.Join(root, workflowTempDir), filepath.Join(root, workflowToolDir)
	job.Docker.NoBuilder = "this node runs jobs as plain processes; run the job on a node with Docker" // unless describeDocker runs
	job.Docker.NoEngine = grant.WithheldEngine(t.Work.Notices)
	job.Actions = make(map[string]string)
	for _, action := range t.Work.Spec.StepRuntime().Actions {
		job.Actions[action.Uses] = filepath.Join(root, jobspec.ActionsDir, action.Dir())
	}
	if t.Work.Spec.Workflow == nil {
		spec.Runtime = &job
		return nil
	}
	spec.Dir, spec.Workflow = t.stepsDir(root), &job
	return nil
}

func (t Task) createWorkflowDirs() error {
	root := jobspec.Root(t.Work.Spec.Workflow, t.Dir, t.Workspace)
	for _, name := range []string{".", workflowWorkDir, t.stepsDir(""), workflowTempDir, workflowToolDir, workflowHomeDir} {
		dir := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil { // Chmod overrides the umask
			return err
		}
	}
	if root == t.Workspace {
		return nil
	}
	return makeWorldWritable(root) // only the workspace gets the job's user as its owner
}

// runtimeOf returns the Workflow or the Runtime of spec, or nil.
func runtimeOf(spec *supervise.Task) *steps.Job { return cmp.Or(spec.Workflow, spec.Runtime) }
