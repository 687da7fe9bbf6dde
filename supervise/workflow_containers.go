package supervise

// This file runs the Docker actions and the image builds of a job with actions, in the job's step containers.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// actionContainer is the connection to a step container that runs the processes of actions, one at a time.
type actionContainer struct {
	runner *remoteStepRunner
	output *currentSink
	turn   chan struct{} // holds a value while a process runs
}

// connectActions opens the connections to the containers of Docker actions and to the builder.
func (s *stepContainers) connectActions(ctx context.Context) error {
	job := s.run.task.runtime()
	if job == nil {
		return nil
	}
	names := []string{job.Docker.Builder}
	for _, c := range job.Docker.Containers {
		names = append(names, c.Name)
	}
	for i, name := range slices.DeleteFunc(names, func(name string) bool { return name == "" }) {
		c := &actionContainer{output: new(currentSink), turn: make(chan struct{}, 1)}
		var err error
		if c.runner, err = s.open(ctx, -1-i, &Step{Name: "with a Docker action", Satellite: name}, c.output); err != nil {
			return err
		}
		s.actions[name] = c
	}
	return nil
}

// runInContainer runs a process that has a Container, as part of step i.
func (r *run) runInContainer(ctx context.Context, i int, p steps.Process) exitResult {
	defer p.Output.Close()
	c := r.stepContainers.actions[p.Container]
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return stoppedResult(ctx)
	}
	c.output.set(p.Output)
	defer c.output.set(nil)
	defer r.ownership.returnToJob()
	defer r.acquireWorkspace(c.runner.index)()

	req := newStepRequest(r.task, i, &Step{}, p.Env)
	req.Task.Env, req.Task.Where = slices.DeleteFunc(slices.Clone(r.task.Env), describesJobImage), "the action's image"
	if p.Build == nil {
		req.Action = &actionProcess{Argv: p.Argv, Dir: p.Dir, Aliases: p.Aliases}
		return c.runner.send(ctx, req)
	}

	req.Build, req.Task.Dir, req.Task.Where = p.Build, "/", "the builder's image"
	save := func() {}
	if !p.Build.Build.NoCache {
		save = r.stepContainers.layers.Prepare(ctx, p.Build.Cache, p.KeepLayers)
	}
	res := c.runner.send(ctx, req)
	if passed(res) {
		save()
	}
	return res
}

func describesJobImage(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return name == "PATH" || name == "HOME" || name == "USER"
}

// actionProcess is the process of a Docker action.
type actionProcess struct {
	Argv    []string          `json:"argv"`
	Dir     string            `json:"dir"`
	Aliases map[string]string `json:"aliases,omitempty"` // the symbolic links to create, with their targets
}

// runAction runs h.action in a step container. It then kills the background processes, which at GitHub end with the
// action's container.
func (h *execHost) runAction(ctx context.Context, i int, env []string, out *output) exitResult {
	p := h.action
	for _, alias := range slices.Sorted(maps.Keys(p.Aliases)) {
		_ = os.Remove(alias) // the engine creates it if it is the image's WORKDIR
		if err := os.Symlink(p.Aliases[alias], alias); err != nil && !errors.Is(err, fs.ErrExist) {
			return internalError("%v", err)
		}
	}
	argv := slices.Clone(p.Argv)
	if argv[0] = lookProgram(argv[0], p.Dir, env); argv[0] == "" {
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, exitCode: 127, // as with docker run
			message: fmt.Sprintf("the entrypoint %s is not an executable file in %s", p.Argv[0], h.task.where())}
	}
	if h.inContainer() {
		defer killOthers()
	}
	return h.commandIn(ctx, p.Dir, i, argv, env, out)
}

// currentSink passes the output of a step container to the process that runs in it, and drops it at other times.
type currentSink struct {
	mu sync.Mutex
	to sink
}

func (s *currentSink) set(to sink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.to = to
}

func (s *currentSink) with(fn func(sink)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to != nil {
		fn(s.to)
	}
}

func (s *currentSink) Write(p []byte)      { s.with(func(to sink) { to.Write(p) }) }
func (s *currentSink) Flush()              { s.with(sink.Flush) }
func (s *currentSink) FlushPartial()       { s.with(sink.FlushPartial) }
func (s *currentSink) Command(text string) { s.with(func(to sink) { to.Command(text) }) }
func (s *currentSink) Close()              {}

func (s *currentSink) Pending() (pending bool) {
	s.with(func(to sink) { pending = to.Pending() })
	return pending
}

// hasStepContainers reports whether a step or an action runs in another container, or as another user.
func (t *Task) hasStepContainers() bool {
	job := t.runtime()
	return slices.ContainsFunc(t.Steps, func(s Step) bool { return s.Satellite != "" }) ||
		job != nil && (job.Docker.Builder != "" || len(job.Docker.Containers) > 0)
}
