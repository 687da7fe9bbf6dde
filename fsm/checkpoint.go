package fsm

// This file records the checkpoints of jobs, and decides from which of them an attempt may continue.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// CheckpointRetention is how long the checkpoints of a job that did not pass are kept after its end. Those of a passed
// job are deleted at once.
const CheckpointRetention = 72 * time.Hour

// Checkpoint is an encrypted copy of a job's workspace, variables and outputs after one of its steps.
type Checkpoint struct {
	Step    int        `json:"step"`    // index of the last step that it covers
	Attempt AttemptRef `json:"attempt"` // the attempt that saved it
	Blob    Blob       `json:"blob"`
	Key     []byte     `json:"key"` // the blob's key, encrypted with the cluster key
}

// SaveCheckpoint records a checkpoint of a job's current attempt. It does nothing if that attempt has ended. It fails
// with ErrStale if the attempt was superseded, and with ErrInvalid if the attempt cannot have reached the checkpoint.
type SaveCheckpoint struct {
	Checkpoint Checkpoint `json:"checkpoint"`
}

func (tx *txn) saveCheckpoint(c *SaveCheckpoint) error {
	j, a, err := tx.attempt(c.Checkpoint.Attempt)
	if err != nil || a.Status.Terminal() {
		return err
	}
	if err := j.addCheckpoint(a, c.Checkpoint); err != nil {
		return err
	}
	tx.putJob(j)
	return nil
}

// addCheckpoint adds a checkpoint of the current attempt a. It drops other attempts' checkpoints of the same and later
// steps, because a has started from an earlier point.
func (j *Job) addCheckpoint(a *Attempt, c Checkpoint) error {
	switch {
	case c.Attempt != j.Ref(*a) || c.Blob.Digest == "" || len(c.Key) == 0:
		return fmt.Errorf("%w: a checkpoint requires the current attempt, a blob and a key", ErrInvalid)
	case j.Spec == nil || c.Step < j.FromStep || c.Step >= len(j.Spec.Steps)-1 || !j.Spec.Steps[c.Step].Checkpoint:
		return fmt.Errorf("%w: step %d of job %s saves no checkpoint", ErrInvalid, c.Step+1, j.ID)
	case slices.ContainsFunc(j.Checkpoints, func(old Checkpoint) bool {
		return old.Step == c.Step && old.Attempt == c.Attempt
	}):
		return nil // a duplicate report is not an error
	}
	if name, found := j.unapprovedStep(a, c.Step); found {
		return fmt.Errorf("%w: the checkpoint covers step %s, which was not approved", ErrInvalid, name)
	}
	j.Checkpoints = append(slices.DeleteFunc(slices.Clone(j.Checkpoints), func(old Checkpoint) bool {
		return old.Step >= c.Step && old.Attempt != c.Attempt
	}), c)
	slices.SortFunc(j.Checkpoints, func(a, b Checkpoint) int { return cmp.Compare(a.Step, b.Step) })
	return nil
}

// unapprovedStep returns a manual step up to last that was not approved in attempt a, and that no recorded checkpoint
// covers. A job can write its own checkpoints, and must not be able to skip an approval that way. If the step has
// allow_failure, the job also continues after a rejection.
func (j *Job) unapprovedStep(a *Attempt, last int) (name string, found bool) {
	first := 0
	if n := len(j.Checkpoints); n > 0 {
		first = j.Checkpoints[n-1].Step + 1
	}
	for i := first; i <= last; i++ {
		step := &j.Spec.Steps[i]
		runs := step.Skip == "" && (step.When.On == pipeline.OnSuccess || step.When.On == pipeline.Always)
		permitted := slices.ContainsFunc(a.Decisions, func(d StepDecision) bool {
			return d.Step == step.Name && (d.Approve || step.AllowFailure)
		})
		if step.When.Manual && runs && !permitted {
			return step.Name, true
		}
	}
	return "", false
}

// recordCheckpoints updates the job's checkpoints when attempt a ends.
func (j *Job) recordCheckpoints(a *Attempt, o *Outcome) {
	if o.Status == Passed {
		j.Checkpoints = nil
		return
	}
	for _, c := range o.Checkpoints {
		_ = j.addCheckpoint(a, c) // an invalid checkpoint must not cause the result to be rejected
	}
}

// resumableCheckpoints returns the checkpoints that the job's next attempt may continue from. A retry after a failed
// step starts where the first attempt did, because the cause of the failure may be in the workspace.
func (j *Job) resumableCheckpoints() []Checkpoint {
	last, _ := j.Current()
	if len(j.Checkpoints) > 0 && j.Spec.OnNodeLoss == pipeline.NodeLossResume && last.Status != Failed {
		return j.Checkpoints
	}
	return checkpointsBefore(j.Checkpoints, j.FromStep)
}

func checkpointsBefore(all []Checkpoint, step int) (before []Checkpoint) {
	for _, c := range all {
		if c.Step < step {
			before = append(before, c)
		}
	}
	return before
}

// KeptCheckpoints returns the job's checkpoints, unless they are past CheckpointRetention.
func (j *Job) KeptCheckpoints(now time.Time) []Checkpoint {
	if j.Status.Terminal() && now.Sub(j.EndedAt) > CheckpointRetention {
		return nil
	}
	return j.Checkpoints
}

// checkRetryFromStep returns an error unless a job of the ended build old can be retried from a step. checkJobRetry
// must have accepted the job.
func (tx *txn) checkRetryFromStep(old *Build, seq uint32, step int) error {
	j, _ := tx.jobs.Get(JobID{Build: old.ID, Seq: seq}.key())
	if !slices.ContainsFunc(j.KeptCheckpoints(tx.now), func(c Checkpoint) bool { return c.Step == step-1 }) {
		return fmt.Errorf("%w before step %d", ErrNoCheckpoint, step+1)
	}
	rerun := tx.jobsToRerun(old, seq)
	inherited := tx.inheritedJobs(old, func(j *Job) bool { return !rerun[j.ID.Seq] })
	if !slices.Contains(inherited, j) || slices.ContainsFunc(j.Needs, func(need uint32) bool { return rerun[need] }) {
		return fmt.Errorf("%w that is still valid, because a job that it depends on must run again", ErrNoCheckpoint)
	}
	return nil
}

func (tx *txn) setCheckpointHolders(c *SetBlobHolders) {
	j, ok := tx.jobs.Get(c.Ref.Job.key())
	if !ok {
		return
	}
	i := slices.IndexFunc(j.Checkpoints, func(old Checkpoint) bool { return old.Blob.Digest == c.Digest })
	if i < 0 {
		return
	}
	next := *j
	next.Checkpoints = slices.Clone(j.Checkpoints)
	next.Checkpoints[i].Blob.Holders = slices.Clone(c.Holders)
	tx.putJob(&next)
}
