// Package executor runs an attempt's steps, either in containers (Docker) or as plain processes (Process). It is
// responsible for their isolation, limits and environment, and for cleaning up after them. It does not check out
// code, choose which attempts a node runs, or interpret their results.
//
// With Docker, a job has one main container and may have sidecars: services, and step containers for the steps that
// have their own image. Labels and flags call a step container a "satellite".
//
// Invariant: everything that an executor starts is tagged with its attempt, through container labels or process
// environment. A restarted narwhal with no other state can therefore identify it, and adopt or remove it.
//
// Start reading at Executor. Both implementations pass the steps to package supervise, which runs them and writes
// the outcome to the attempt's journal.
package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/addmask"
	"github.com/codepr/narwhal/internal/job/reportfinder"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/supervise"
)

// ErrGone is returned by Adopt if the attempt can be neither resumed nor reported: it is not running and has no
// result.
var ErrGone = errors.New("the attempt no longer exists")

// Task is an attempt to run.
type Task struct {
	Ref        fsm.AttemptRef
	Work       link.Work
	Cluster    string
	Node       fsm.NodeID
	Dir        string            // the attempt's directory, with spec, log and journal
	Workspace  string            // the checkout, in which steps run
	ObjectsDir string            // git object directory that the checkout borrows from, if any
	Env        map[string]string // extra variables, such as NARWHAL_URL; they override the pipeline's

	// Secrets holds the plaintext of the secrets that the job and its steps name. They are passed to the steps in
	// memory and never written to disk.
	Secrets map[string]string
	// MaskKey decrypts the values that the steps have masked with ::add-mask::. It is optional.
	MaskKey addmask.Key
	// Registries maps a registry's host name, such as "docker.io", to its credentials.
	Registries map[string]Credentials
	// Restore lists archives in the attempt's InDir, and Caches lists the caches to pack into OutDir. Artifacts are
	// packed into ArtifactsFile and JUnitFile in OutDir. The job controls the contents of OutDir, so callers must
	// not follow links there.
	Restore []Restore
	Caches  []Cache
	// CacheLimit is the maximum size of a cache archive in bytes. ArtifactsLimit is the same for the artifacts
	// archive and for the test reports archive. 0 means no limit.
	CacheLimit, ArtifactsLimit int64
	// Resume is the checkpoint in InDir from which the job continues, or nil. CheckpointLimit is the maximum size in
	// bytes of each CheckpointFile that the job packs into OutDir.
	Resume          *Resume
	CheckpointLimit int64
	// Approvals maps the names of manual steps to their approval keys. The job must not be able to read the keys.
	Approvals map[string]string
	// Keep preserves the exited container if the job fails, until a Sweep no longer keeps the attempt. Docker.Revive
	// restarts it for inspection.
	Keep bool
	// FenceGrace is set for an attempt that must not overlap with another attempt of its job. When the node's lease
	// expires (see Renew), the attempt is stopped within this time. It is 0 for other attempts.
	FenceGrace time.Duration

	images   *resolvedImages // set by Docker.ResolveImages
	watch    *startWatch     // set by Start
	workflow *steps.Job      // set by loadWorkflow; it has no paths

	builderImage string // set by withBuilder

	permit func(context.Context) error // set by StartWhen, until it has returned nil
}

// Types that are shared with package supervise.
type (
	Restore = supervise.Restore
	Cache   = supervise.Cache
	Resume  = supervise.Resume
	// Decision is a user's approval or rejection of the manual steps with a given name.
	Decision = supervise.Decision
)

// Names of the archive directories in an attempt's directory, and of the artifact archives in OutDir.
const (
	InDir         = supervise.InDir
	OutDir        = supervise.OutDir
	ArtifactsFile = "artifacts.tar.zst"
	JUnitFile     = reportfinder.TestsFile
)

// CheckpointFile returns the name in OutDir of the checkpoint after the step with the given index.
func CheckpointFile(step int) string { return supervise.CheckpointFile(step) }

// DefaultPids is the default limit on a job's processes and threads.
const DefaultPids = 2048

// Executor runs attempts.
type Executor interface {
	// Name returns "docker" or "process".
	Name() string
	// Start starts the attempt. ctx applies only to starting it. A failure that the job or its image causes is
	// reported as the Run's outcome. An error means that the host failed.
	Start(ctx context.Context, t Task) (Run, error)
	// Adopt resumes an attempt that an earlier narwhal process started. It returns ErrGone if there is nothing to
	// resume.
	Adopt(ctx context.Context, t Task) (Run, error)
	// Sweep removes the resources of this node's attempts, except those for which keep returns true. It does not
	// touch resources of other nodes or programs.
	Sweep(ctx context.Context, keep func(fsm.AttemptRef) bool) error
}

// Run is a started attempt.
type Run interface {
	// Wait returns when the attempt has ended and all of its resources except its directory are removed. If ctx ends
	// first, the attempt keeps running and Wait may be called again.
	Wait(ctx context.Context) (fsm.Outcome, error)
	// Stop asks the attempt to stop, kills it after grace, and returns when it has ended. A second call may shorten
	// the grace period.
	Stop(ctx context.Context, grace time.Duration) error
	// Decide delivers a decision on a manual step, which the attempt may not have reached yet. It is idempotent.
	Decide(ctx context.Context, d Decision) error
}

// Enterer is a Run in which a user can run commands while its steps are running.
type Enterer interface {
	// Enter opens a connection for supervise.Exec. The command has no more access than the steps, and none of their
	// secrets. ctx applies only to opening the connection. The session ends when the connection is closed or the
	// attempt ends.
	Enter(ctx context.Context) (io.ReadWriteCloser, error)
}

// finishedRun is a Run whose outcome is already known, such as an attempt that could not start.
type finishedRun struct{ outcome fsm.Outcome }

// NothingRunning implements the runner's check for attempts that cannot start a step any more.
func (finishedRun) NothingRunning() bool { return true }

func (r finishedRun) Wait(context.Context) (fsm.Outcome, error) { return r.outcome, nil }
func (r finishedRun) Stop(context.Context, time.Duration) error { return nil }
func (r finishedRun) Decide(context.Context, Decision) error    { return nil }

// Began reports whether a supervisor has done any work on the attempt. If it has not, and none of the attempt's
// containers or processes remain, the attempt can safely be started again.
func (t Task) Began() (bool, error) {
	records, err := supervise.ReadJournal(t.journal())
	return len(records) > 0, err
}

// StepStarted reports whether a step may have started, according to the attempt's journal.
func (t Task) StepStarted() bool {
	records, err := supervise.ReadJournal(t.journal())
	return err != nil || supervise.Has(records, supervise.RecordStart)
}

// Waiting returns the names of the steps that are awaiting approval, according to the attempt's journal.
func (t Task) Waiting() ([]string, error) {
	records, err := supervise.ReadJournal(t.journal())
	if err != nil {
		return nil, err
	}
	var names []string
	for _, i := range supervise.WaitingSteps(records) {
		// Validate the index, because a job can write to its own journal.
		if i < 0 || i >= len(t.Work.Spec.Steps) || !t.Work.Spec.Steps[i].When.Manual {
			continue
		}
		if name := t.Work.Spec.Steps[i].Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

func (t Task) log() string     { return filepath.Join(t.Dir, supervise.LogFile) }
func (t Task) journal() string { return filepath.Join(t.Dir, supervise.JournalFile) }

// check rejects a task that cannot be run.
func (t Task) check() error {
	switch {
	case t.Work.Spec == nil:
		return fmt.Errorf("start attempt %s: it has no steps to run", t.Ref)
	case !filepath.IsAbs(t.Dir) || !filepath.IsAbs(t.Workspace):
		return fmt.Errorf("start attempt %s: directories %q and %q must be absolute paths", t.Ref, t.Dir, t.Workspace)
	}
	return nil
}
