package supervise

// This file saves checkpoints. A checkpoint is one file: a checkpointHeader as JSON, followed by an archive of the
// workspace.

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// CheckpointFile returns the name in OutDir of the checkpoint after the step with the given index. The file is not
// encrypted, and contains any secrets that the steps wrote to the workspace, exported or masked.
func CheckpointFile(step int) string { return fmt.Sprintf("checkpoint-%d", step) }

// gitAlternates matches the files that link the checkout and its submodules to the node's mirrors. A checkpoint omits
// them, because the paths differ between nodes.
const gitAlternates = ".git/**/objects/info/alternates"

// gitPackedRefs lists the branches and tags that the node's mirror had at the checkout. Another node's mirror may lack
// some of their commits, so a checkpoint omits the file unless a step has changed it.
const gitPackedRefs = ".git/packed-refs"

// packedRefsDigest returns the digest of gitPackedRefs, or "" if the file cannot be read.
func packedRefsDigest(workspace string) string {
	const maxSize = 64 << 20
	data, err := readInWorkspace(workspace, gitPackedRefs, maxSize)
	if err != nil || len(data) == maxSize {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// checkpointHeader holds the state of the steps that a checkpoint covers.
type checkpointHeader struct {
	Workspace string      `json:"workspace"` // Task.Dir
	Steps     []savedStep `json:"steps"`
	// KeepRefs is true if the checkpoint omits gitPackedRefs, so that the new checkout's file is kept.
	KeepRefs bool `json:"keep_refs,omitempty"`
	// Masks has the values of ::add-mask::, which the workspace and the variables may contain.
	Masks [][]byte `json:"masks,omitempty"`
}

type savedStep struct {
	Result  fsm.StepResult    `json:"result"`
	Env     map[string]string `json:"env,omitempty"`
	Outputs map[string]string `json:"outputs,omitempty"`
	Summary string            `json:"summary,omitempty"`

	Literal   []string `json:"literal,omitempty"`
	TestLists []string `json:"test_lists,omitempty"`
}

// saveCheckpoint packs the checkpoint after step i. No step may be running. A failure is a warning, and does not fail the
// job.
func (r *run) saveCheckpoint(ctx context.Context, i int) {
	name := "the checkpoint after step " + r.label(i)
	if r.engine != nil && r.engine.Used() { // a resumed job would pull an older image in place of one that it has built
		r.warnf("%s was not saved: it cannot hold the images and containers of the job's Docker engine; "+
			"move the later steps to another job", name)
		return
	}

	if r.ownership != nil { // another user's files may be unreadable
		defer r.ownership.acquire(r.ownership.job)()
	}
	if r.host.inContainer() { // the buffers of the compressor count toward the memory limit of the later steps
		defer debug.FreeOSMemory()
	}
	start := time.Now()
	sum, err := r.writeCheckpoint(ctx, i)
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, errArchiveLimit):
		r.warnf("%s was not saved: it exceeds the limit of %s, compressed; "+
			"delete the files that later steps do not need", name, display.Bytes(r.task.CheckpointLimit))
	case err != nil:
		r.warnf("%s was not saved: %v", name, err)
	default:
		for _, path := range sum.Skipped[:min(len(sum.Skipped), maxSkipped)] {
			r.log.Printf("checkpoint: skipped %s, which cannot be archived", path)
		}
		r.log.Printf("packed %s: %s in %s", name, formatSummary(sum), time.Since(start).Round(time.Millisecond))
	}
}

// writeCheckpoint creates the file of a checkpoint. It appears under its final name only when it is complete.
func (r *run) writeCheckpoint(ctx context.Context, i int) (sum archive.Summary, err error) {
	state, exclude := r.checkpointHeader(i), []string{gitAlternates}
	if state.KeepRefs = r.checkoutRefs != "" && r.checkoutRefs == packedRefsDigest(r.task.Dir); state.KeepRefs {
		exclude = append(exclude, gitPackedRefs)
	}
	header, err := json.Marshal(state)
	if err != nil {
		return sum, err
	}
	path := filepath.Join(r.dir, OutDir, CheckpointFile(i))
	file, err := os.OpenFile(path+".part", os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return sum, err
	}
	defer os.Remove(file.Name())
	out := &limitedWriter{w: file, remaining: r.task.CheckpointLimit, limit: r.task.CheckpointLimit}
	if _, err = out.Write(header); err == nil {
		sum, err = archive.Pack(ctx, out, archive.PackOptions{
			Places: r.places(), Paths: []string{"."}, Exclude: exclude, HardLinks: true,
		})
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return sum, err
	}
	return sum, os.Rename(file.Name(), path)
}

func (r *run) checkpointHeader(last int) checkpointHeader {
	r.mu.Lock()
	results := slices.Clone(r.results[:last+1])
	r.mu.Unlock()
	header := checkpointHeader{Workspace: r.task.Dir, Masks: r.addedMasks.Values()}
	r.values.mu.Lock()
	defer r.values.mu.Unlock()
	for i, values := range r.values.steps[:last+1] {
		step := savedStep{Result: results[i], Env: values.env, Outputs: values.outputs, Summary: values.summary}
		step.Literal, step.TestLists = values.literal, values.testLists
		header.Steps = append(header.Steps, step)
	}
	return header
}
