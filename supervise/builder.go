package supervise

// This file runs build steps. Each has its own step container, which gets the build and the registry credentials from
// the node. The job's supervisor only starts and stops the build, and passes the step's secrets.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
)

// ImageBuild marks a step that builds an image.
type ImageBuild struct {
	Title string `json:"title"` // shown if the step has no name
	// Outputs holds prefixes. The step sets the outputs "digest" and "image" with each of them.
	Outputs []string `json:"outputs,omitempty"`
}

// BuilderContainer is like StepContainer, but runs only the imagebuild.Config that it reads from in.
func BuilderContainer(ctx context.Context, name, dir string, environ []string, in io.Reader) int {
	ctx, stop := withStopSignal(ctx)
	defer stop()
	builder, err := imagebuild.New(in) // no other process exists until serveStepContainer has protected this one's memory
	if err == nil {
		err = serveStepContainer(ctx, name, filepath.Join(dir, SocketsDir), &stepAgent{environ: environ, builder: builder})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	return 0
}

// runBuild runs the container's build. env is the step's environment, and ownEnv is that without the image's.
func (h *execHost) runBuild(ctx context.Context, i int, env, ownEnv []string, out *output) exitResult {
	path := lookupEnv(os.Environ(), "PATH") // the builder image's, even if the job sets another
	program := lookPath("buildah", []string{"PATH=" + path})
	if program == "" {
		return configError("%s has no buildah in its PATH; change the node's --builder-image", h.task.where())
	}
	builder, err := h.builder.For(h.build)
	if err != nil {
		return configError("%v", err)
	}
	return h.task.withDiskLimit(ctx, imagebuild.StorageDir, "the builder's storage", func(ctx context.Context) exitResult {
		commands := &buildCommands{host: h, step: i, program: program, out: out, programEnv: ownEnv}
		built, err := builder.Run(ctx, imagebuild.Step{
			Workspace: h.task.Dir, Path: path, Logf: h.logf, Exec: commands.run, Launch: commands.launch,
			Getenv: func(name string) string { return lookupEnv(env, name) },
		})
		res := commands.result(ctx, err)
		res.usage, res.built = commands.used, built
		return res
	})
}

// buildCommands runs the commands of one build.
type buildCommands struct {
	host    *execHost
	step    int
	program string
	out     *output

	programEnv []string // for launch

	last exitResult
	used usage
}

// run implements imagebuild.Step.Exec.
func (c *buildCommands) run(ctx context.Context, args, env []string, quiet bool) (string, bool) {
	tail := &tailSink{sink: c.out.sink, quiet: quiet}
	c.out.sink = tail
	defer func() { c.out.sink = tail.sink }()
	c.last = c.host.command(ctx, c.step, append([]string{c.program}, args...), env, c.out)
	c.used.add(c.last.usage)
	if c.host.inContainer() {
		killOthers() // a RUN instruction has its own session, and can outlive buildah
	}
	return string(tail.text), passed(c.last)
}

// launch implements imagebuild.Step.Launch. The launcher is StartService.
func (c *buildCommands) launch(ctx context.Context, args, env, argv []string) bool {
	data, _ := json.Marshal(ServiceStart{Program: Program{Argv: argv, Env: c.programEnv}}) // strings always encode
	input, err := memoryFile(string(data))
	if err == nil {
		defer func() { _ = input.Close() }() // nothing is buffered
		_, err = input.Seek(0, io.SeekStart)
	}
	if err != nil {
		c.last = internalError("%v", err)
		return false
	}
	null := c.out.null
	c.out.null = input
	defer func() { c.out.null = null }()
	_, ok := c.run(ctx, args, env, false)
	return ok
}

// result converts the error of a build.
func (c *buildCommands) result(ctx context.Context, err error) exitResult {
	_, misconfigured := errors.AsType[imagebuild.ConfigError](err)
	switch {
	case err == nil:
		return exitResult{status: fsm.Passed}
	case ctx.Err() != nil:
		return stoppedResult(ctx)
	case c.last.cause == fsm.CauseOOM || c.last.status == fsm.Errored || errors.Is(err, imagebuild.ErrProgramFailed):
		return c.last
	case misconfigured:
		return configError("%v", err)
	case errors.Is(err, syscall.ENOSPC):
		return internalError("%v", err)
	}
	return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, exitCode: max(c.last.exitCode, 1), message: err.Error()}
}

// maxTail is how many bytes of a command's output are kept to explain a failure.
const maxTail = 8 << 10

// tailSink keeps the end of the output. It passes the output on unless it is quiet.
type tailSink struct {
	sink
	quiet bool
	text  []byte
}

func (t *tailSink) Write(p []byte) {
	t.text = append(t.text, p...)
	t.text = t.text[max(len(t.text)-maxTail, 0):]
	if !t.quiet {
		t.sink.Write(p)
	}
}

// writeOutputs writes the result of a build to the step's $NARWHAL_OUTPUT. b may be nil.
func (b *ImageBuild) writeOutputs(files valueFiles, built imagebuild.Result) error {
	if b == nil || built.Digest == "" {
		return nil
	}
	var text []byte
	for _, prefix := range b.Outputs {
		text = fmt.Appendf(text, "%sdigest=%s\n", prefix, built.Digest)
		if built.Image != "" {
			text = fmt.Appendf(text, "%simage=%s\n", prefix, built.Image)
		}
	}
	file, err := os.OpenFile(files.path(outputFileVariable), os.O_WRONLY|os.O_TRUNC|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("write the image's digest: %w", err)
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}
