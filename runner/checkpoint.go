package runner

// This file stores the checkpoints that a job's supervisor has packed, and fetches the one from which a job continues.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/link"
)

const (
	checkpointPollInterval = 100 * time.Millisecond
	// storedCheckpointsFile lists an attempt's stored checkpoints, so that they are reported again after a restart.
	storedCheckpointsFile = "checkpoints.json"
	// resumeFile is the decrypted checkpoint in the job's input directory.
	resumeFile = "checkpoint"
)

// waitForRun waits for the job to end, and stores its checkpoints while it runs. If the job failed, it also waits until
// the remaining ones are stored, because a retry may need them. For a job with actions or a build cache, it serves the
// requests for caches and artifacts.
func (r *Runner) waitForRun(a *attempt, t executor.Task, run executor.Run, logf logFunc) (fsm.Outcome, error) {
	if usesChannel(t) || r.archives.mayUseViews(t) {
		defer r.archives.serveChannel(a.ctx, t, logf)()
	}
	if !t.Work.Spec.HasCheckpoints() {
		return r.awaitResult(a.ctx, a, run)
	}
	ctx, cancel := context.WithCancel(a.ctx)
	defer cancel()
	saver := &checkpointSaver{archives: r.archives, seal: r.cfg.Seal, outbox: r.outbox, task: t, logf: logf}
	jobEnded := make(chan struct{})
	var saving sync.WaitGroup
	saving.Go(func() { saver.run(ctx, jobEnded) })
	o, err := r.awaitResult(a.ctx, a, run)
	if err != nil || o.Status == fsm.Passed || o.Status == fsm.Canceled {
		cancel()
	}
	close(jobEnded)
	saving.Wait()
	if o.Status != fsm.Passed {
		o.Checkpoints = saver.stored
	}
	return o, err
}

// checkpointSaver encrypts, replicates and reports the checkpoints of one attempt. The job does not wait for it.
type checkpointSaver struct {
	archives *archiveTransfer
	seal     func(repo, name, value string) ([]byte, error)
	outbox   *outbox
	task     executor.Task
	logf     logFunc

	stored      []fsm.Checkpoint
	handled     map[int]bool // the steps whose checkpoint was stored, or could not be stored
	unconfirmed []int        // the steps whose checkpoint is stored, but not yet announced in the log
}

// run saves checkpoints until ctx is done, or until the job has ended and none is left.
func (s *checkpointSaver) run(ctx context.Context, jobEnded <-chan struct{}) {
	s.reportStored()
	ticker := time.NewTicker(checkpointPollInterval)
	defer ticker.Stop()
	for ended := false; !ended && ctx.Err() == nil; {
		select {
		case <-jobEnded:
			ended = true
		case <-ticker.C:
		}
		for i := range s.task.Work.Spec.Steps {
			if s.task.Work.Spec.Steps[i].Checkpoint && !s.handled[i] && ctx.Err() == nil {
				s.save(ctx, i)
			}
		}
		if ended || !s.outbox.hasPending(s.task.Ref) { // the result includes the checkpoints
			s.announce()
		}
	}
}

// announce logs the new checkpoints. The leader must have recorded them, because users rely on the message.
func (s *checkpointSaver) announce() {
	for _, step := range s.unconfirmed {
		s.logf("saved the checkpoint after step %s", s.task.Work.Spec.Steps[step].Name)
	}
	s.unconfirmed = nil
}

// reportStored reports the checkpoints that an earlier run of narwhal has stored.
func (s *checkpointSaver) reportStored() {
	data, err := os.ReadFile(filepath.Join(s.task.Dir, storedCheckpointsFile))
	if err == nil {
		err = json.Unmarshal(data, &s.stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.archives.log.Warn("cannot read the list of checkpoints", "attempt", s.task.Ref.String(), "error", err)
	}
	s.handled = make(map[int]bool)
	for _, c := range s.stored {
		s.handled[c.Step] = true
		s.outbox.put(link.Report{Ref: c.Attempt, Checkpoint: &c})
	}
}

// save stores and reports the checkpoint after a step, if the supervisor has packed it.
func (s *checkpointSaver) save(ctx context.Context, step int) {
	file, name := executor.CheckpointFile(step), s.task.Work.Spec.Steps[step].Name
	f, err := openOutput(s.task, file, s.task.CheckpointLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	c := fsm.Checkpoint{Step: step, Attempt: s.task.Ref}
	if err == nil {
		c.Blob, c.Key, err = s.store(ctx, f)
		f.Close()
	}
	if ctx.Err() != nil {
		return // if narwhal is restarting, the next process stores the file
	}
	s.handled[step] = true
	if err != nil {
		s.archives.warnf(s.task, s.logf, "the checkpoint after step %s was not saved: %v", name, err)
	} else {
		s.record(c)
	}
	removeOutput(s.task, file) // it is not encrypted, and may be large
}

// store encrypts a checkpoint into the blob store and replicates it. It returns the blob and its sealed key.
func (s *checkpointSaver) store(ctx context.Context, f *os.File) (b fsm.Blob, sealed []byte, err error) {
	encrypted, w := io.Pipe()
	var key string
	var encrypting sync.WaitGroup
	encrypting.Go(func() {
		var err error
		key, err = checkpoint.Encrypt(w, f, s.task.Secrets)
		w.CloseWithError(err)
	})
	limit := s.task.CheckpointLimit + s.task.CheckpointLimit/1000 + 1024 // encryption adds less than this
	b, err = s.archives.store(ctx, encrypted, limit, func(format string, args ...any) {
		if ctx.Err() == nil {
			s.logf("checkpoint: "+format, args...)
		}
	})
	encrypted.CloseWithError(err)
	encrypting.Wait()
	if err != nil {
		return b, nil, err
	}
	sealed, err = s.seal("", checkpoint.KeyName(b.Digest), key)
	return b, sealed, err
}

func (s *checkpointSaver) record(c fsm.Checkpoint) {
	s.stored, s.unconfirmed = append(s.stored, c), append(s.unconfirmed, c.Step)
	data, err := json.Marshal(s.stored)
	if err == nil {
		err = atomicfile.Write(filepath.Join(s.task.Dir, storedCheckpointsFile), data)
	}
	if err != nil {
		s.archives.log.Warn("cannot write the list of checkpoints", "attempt", s.task.Ref.String(), "error", err)
	}
	s.outbox.put(link.Report{Ref: c.Attempt, Checkpoint: &c})
}

// fetchCheckpoint sets t.Resume to the last of the job's checkpoints that is available. If none is, the job starts from
// its first step, unless it is a retry from a later one.
func (r *Runner) fetchCheckpoint(ctx context.Context, t *executor.Task, logf logFunc) error {
	for _, c := range slices.Backward(t.Work.Checkpoints) {
		name := t.Work.Spec.Steps[c.Step].Name
		err := r.stageCheckpoint(ctx, t, c)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			logf("resuming after step %s, from the checkpoint of attempt %s", name, c.Attempt)
			t.Resume = &executor.Resume{File: resumeFile, Step: c.Step, Required: t.Work.FromStep > 0}
			return nil
		case c.Step+1 == t.Work.FromStep:
			return fmt.Errorf("the checkpoint after step %s is unavailable: %w; "+
				"to run the job from its first step, use `narwhal retry %s`", name, err, t.Ref.Job)
		}
		logf("the checkpoint after step %s is unavailable: %v", name, err)
	}
	if len(t.Work.Checkpoints) > 0 {
		logf("no checkpoint is available; starting from the first step")
	}
	return nil
}

// unreachableError is returned when the holders of a checkpoint did not respond. They may return, so another attempt
// can succeed.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

func (unreachableError) Cause() fsm.Cause { return fsm.CauseNodeLost }

// stageCheckpoint decrypts a checkpoint into the job's input directory.
func (r *Runner) stageCheckpoint(ctx context.Context, t *executor.Task, c fsm.Checkpoint) error {
	key, err := r.cfg.Unseal("", checkpoint.KeyName(c.Blob.Digest), c.Key)
	if err != nil {
		return errors.New("it cannot be decrypted; the cluster key may have been rotated since it was saved")
	}
	path, err := r.archives.blobs.Path(ctx, c.Blob)
	if errors.Is(err, ErrNoBlob) {
		return err
	}
	if err != nil {
		return unreachableError{err}
	}
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	to := filepath.Join(t.Dir, executor.InDir, resumeFile)
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil { // readable by the container user; the parent is private
		return err
	}
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	err = checkpoint.Decrypt(out, contextReader{ctx, in}, key, t.Secrets)
	if err = errors.Join(err, out.Chmod(0o644), out.Close()); err != nil { // Chmod overrides the umask
		os.Remove(to)
	}
	return err
}
