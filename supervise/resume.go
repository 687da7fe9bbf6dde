package supervise

// This file continues a job from a checkpoint.

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
)

// Resume names the checkpoint from which a job continues.
type Resume struct {
	File string `json:"file"` // file name in InDir
	Step int    `json:"step"` // index of the last step that the checkpoint covers
	// Required ends the job if the checkpoint is invalid. Otherwise the job starts from its first step.
	Required bool `json:"required,omitempty"`
}

// maxCheckpointHeader is larger than the results and values of any job, in bytes.
const maxCheckpointHeader = 16 << 20

// checkpointLimits allow any compression ratio, because a workspace may have large sparse files.
var checkpointLimits = archive.Limits{Ratio: math.MaxInt64}

// checkpoint is an open, verified checkpoint.
type checkpoint struct {
	checkpointHeader
	file   *os.File
	offset int64           // of the archive in file
	keep   map[string]bool // the paths of the new checkout that are not deleted, such as .git/objects
}

// openCheckpoint opens and verifies the checkpoint of Task.Resume. It returns nil if the job starts from its first step.
func (r *run) openCheckpoint(ctx context.Context) (*checkpoint, error) {
	resume := r.task.Resume
	if resume == nil {
		return nil, nil
	}
	file, err := os.Open(filepath.Join(r.dir, InDir, filepath.Base(resume.File)))
	if err == nil {
		c := &checkpoint{file: file, keep: make(map[string]bool)}
		if err = c.verify(ctx, r.task); err == nil {
			return c, nil
		}
		file.Close()
	}
	if resume.Required || ctx.Err() != nil {
		return nil, fmt.Errorf("the checkpoint is invalid: %w; retry the job from its first step", err)
	}
	r.log.Printf("the checkpoint is invalid: %v; starting from the first step", err)
	return nil, nil
}

// verify reads the whole checkpoint, so that a damaged one is detected before the checkout is deleted.
func (c *checkpoint) verify(ctx context.Context, task *Task) error {
	decoder := json.NewDecoder(io.LimitReader(c.file, maxCheckpointHeader))
	if err := decoder.Decode(&c.checkpointHeader); err != nil {
		return fmt.Errorf("read header: %w", err)
	}
	c.offset, c.keep[gitPackedRefs] = decoder.InputOffset(), c.KeepRefs
	if n := len(c.Steps); n != task.Resume.Step+1 || n >= len(task.Steps) {
		return fmt.Errorf("it covers %d steps instead of %d", n, task.Resume.Step+1)
	}
	for i := range c.Steps {
		result := &c.Steps[i].Result
		continued := result.Status == fsm.Passed || result.Status == fsm.Skipped || result.Allowed
		if !sanitizeStep(result) || !continued {
			return fmt.Errorf("step %s did not pass", task.Steps[i].Name)
		}
	}
	return archive.Each(ctx, c.workspace(), checkpointLimits, func(e archive.Entry, _ io.Reader) error {
		if e.Mode.IsDir() && strings.HasPrefix(e.Path, ".git/") && path.Base(e.Path) == "objects" {
			c.keep[e.Path] = true
		}
		return nil
	})
}

// workspace returns a new reader of the workspace's archive.
func (c *checkpoint) workspace() io.Reader {
	return io.NewSectionReader(c.file, c.offset, math.MaxInt64-c.offset)
}

// restoreCheckpoint replaces the workspace with the checkpoint's, and restores the results and values of its steps.
func (r *run) restoreCheckpoint(ctx context.Context, c *checkpoint) error {
	for _, value := range c.Masks {
		if err := r.addedMasks.Add(string(value)); err != nil {
			return fmt.Errorf("restore the checkpoint: %w", err)
		}
	}

	start := time.Now()
	if _, err := clearWorkspace(r.task.Dir, ".", c.keep); err != nil {
		return fmt.Errorf("clear the workspace for the checkpoint: %w", err)
	}
	sum, err := archive.Unpack(ctx, c.workspace(), archive.UnpackOptions{
		Places: r.places(), OutsideLinks: true, Limits: checkpointLimits,
	})
	if err != nil {
		return fmt.Errorf("restore the checkpoint: %w", err)
	}
	r.restored = len(c.Steps)
	r.log.Printf("restored the checkpoint after step %s: %s in %s", r.label(r.restored-1), formatSummary(sum),
		time.Since(start).Round(time.Millisecond))
	for i, step := range c.Steps {
		r.values.restore(i, step, c.Workspace)
		result := r.newResult(i) // without times and usage, which belong to the attempt that ran the step
		if saved := step.Result; saved.Status != fsm.Skipped {
			result.Status, result.Cause, result.ExitCode = saved.Status, saved.Cause, saved.ExitCode
			result.Allowed, result.Restored = saved.Allowed, true
			r.log.Printf("step %s (%d of %d) restored", r.label(i), i+1, len(r.task.Steps))
		}
		r.recordResult(i, result)
	}
	return nil
}

// clearWorkspace deletes the contents of the directory rel, so that files that the restored steps deleted stay deleted.
// It keeps the paths in keep and their parents, and reports whether there were any.
func clearWorkspace(workspace, rel string, keep map[string]bool) (kept bool, err error) {
	entries, err := os.ReadDir(filepath.Join(workspace, rel))
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		name := path.Join(rel, e.Name())
		full, inUse := filepath.Join(workspace, name), keep[name]
		if e.IsDir() && !inUse {
			_ = os.Chmod(full, 0o700) // a cache may have read-only directories; a failure shows when deleting
			inUse, err = clearWorkspace(workspace, name, keep)
		}
		if err == nil && !inUse {
			err = os.Remove(full)
		}
		if err != nil {
			return false, err
		}
		kept = kept || inUse
	}
	return kept, nil
}

// restore sets the values of a restored step. Without containers, each attempt's workspace has another path, so
// variables that contain the old path get the new one.
func (v *jobValues) restore(i int, step savedStep, oldWorkspace string) {
	env := make(map[string]string, len(step.Env))
	for name, value := range step.Env {
		if !v.reserved(name) {
			env[name] = strings.ReplaceAll(value, oldWorkspace, v.task.Dir)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.steps[i] = stepValues{
		env: env, outputs: step.Outputs, summary: step.Summary, literal: step.Literal, testLists: step.TestLists,
	}
	v.summary += len(step.Summary)
}

// reinstall installs the dependencies of the restored steps, because later steps in the same container may use them.
func (r *run) reinstall(ctx context.Context) exitResult {
	for i, step := range r.task.Steps[:r.restored] {
		if len(step.Dependencies) == 0 || step.Missing != nil || r.results[i].Status != fsm.Passed {
			continue
		}
		runner, err := r.stepRunner(i)
		if err != nil {
			return internalError("%v", err)
		}
		step.InstallOnly, step.Workdir, step.Env = true, "", slices.Concat(r.inheritedEnv(i), step.Env)
		res := runner.runOnce(ctx, i, &step, r.secretEnv(&step))
		runner.close()
		if !passed(res) {
			res.message = r.describe(i, res)
			return res
		}
	}
	return exitResult{status: fsm.Passed}
}

// inWorkspace reports whether all paths of a cache or another archive are in the workspace.
func inWorkspace(paths []string) bool {
	outside := func(p string) bool { return path.IsAbs(p) || p == "~" || strings.HasPrefix(p, "~/") }
	return !slices.ContainsFunc(paths, outside)
}
