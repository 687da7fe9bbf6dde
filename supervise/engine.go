package supervise

// This file connects a job to its private Docker engine.

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/internal/lib/cgroupmem"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// engineError is the cause that stops a job whose engine has failed. Otherwise, tests that are skipped without Docker
// would let the job pass.
type engineError struct{ result exitResult }

func (e engineError) Error() string { return e.result.message }

// serveEngine creates the job's Docker socket if it has an engine. The returned context ends if the engine fails. stop
// returns when the job's containers have ended. It must be called before this process stops being root.
func (r *run) serveEngine(ctx context.Context) (_ context.Context, stop func(), err error) {
	if !r.task.Engine {
		return ctx, func() {}, nil
	}
	if err := enginesocket.Link(filepath.Join(r.task.SocketDir, enginesocket.ClientFile)); err != nil {
		return nil, nil, fmt.Errorf("create %s: %w", enginesocket.StandardPath, err)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	socket, err := enginesocket.Listen(ctx, r.task.SocketDir, func(f *enginesocket.Failure) {
		cancel(engineError{r.engineResult(f)})
	})
	if err != nil {
		cancel(nil)
		return nil, nil, err
	}
	r.engine = socket
	return ctx, socket.Close, nil
}

// engineResult returns the result of a job whose engine has failed. Its cause is never fsm.CauseEngine, which would
// repeat the steps that have already run.
func (r *run) engineResult(f *enginesocket.Failure) exitResult {
	isWorkflow := r.task.Workflow != nil
	switch {
	case f.OverDisk:
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, message: fmt.Sprintf(
			"the images and containers of the job's Docker engine %s of %s; %s",
			errDiskLimit, r.task.DiskLimit, jobspec.RaiseAdvice("disk", isWorkflow))}
	case cgroupmem.Container().Kills > 0:
		return exitResult{status: fsm.Failed, cause: fsm.CauseOOM, message: fmt.Sprintf(
			"the job and its Docker engine exceeded the memory limit of %s; %s",
			r.task.MemoryLimit, jobspec.RaiseAdvice("memory", isWorkflow))}
	}
	return internalError("the job's Docker engine failed: %s", f.Message)
}

// linkEngine gives a step container the job's Docker socket at the standard path, and returns environ without the
// DOCKER_HOST that the executor has set for it. A container that does not run as root keeps that variable instead.
func linkEngine(socketDir string, environ []string) []string {
	for _, name := range []string{enginesocket.ClientFile, enginesocket.StepClientFile} {
		socket := filepath.Join(socketDir, name)
		host := "DOCKER_HOST=unix://" + socket
		if slices.Contains(environ, host) && enginesocket.Link(socket) == nil {
			return slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { return entry == host })
		}
	}
	return environ
}
