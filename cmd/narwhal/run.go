package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/dotenv"
	"github.com/codepr/narwhal/internal/localrun"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/pipeline"
)

// runOptions holds the flags of `narwhal run`.
type runOptions struct {
	localrun.Config
	inputs      []string // name=value
	secretFiles []string
	color       string // auto, always or never
	verbose     bool
}

func runCommand() *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use: "run [JOB]", Short: "Run narwhal.yml here, on this machine, without a cluster", Args: cobra.MaximumNArgs(1),
		Long: "Run this directory's narwhal.yml on this machine, with what is not committed, in the same way as a\n" +
			"cluster does: the same scheduler, runner and containers, in this process. With a JOB, run that one\n" +
			"and what it needs, whatever their conditions; a JOB that waits for a person is approved by that.\n" +
			"Other jobs and steps that wait for one are left out, with what depends on them, but for those that\n" +
			"--approve names. Files that .gitignore names are left out. The exit status is 0 if the build passed,\n" +
			"else 1; 2 if there is no such JOB, step or input, or the JOB needs what nobody has approved.",
		Example: "  narwhal run                            all jobs, matrices and services included\n" +
			"  narwhal run test --input level=debug   one job, and those that it needs\n" +
			"  narwhal run --secret-file .env.ci      secrets, a NAME=value on each line",
	}
	f := cmd.Flags()
	f.StringVarP(&o.Dir, "directory", "C", ".", "the `folder` of the checkout")
	f.StringArrayVar(&o.inputs, "input", nil, "an input that the file asks for, as `name=value`; may be given more than once")
	f.StringArrayVar(&o.secretFiles, "secret-file", nil, "a `file` of secrets, a NAME=value on each line; may be given more than once")
	f.StringArrayVar(&o.Approve, "approve", nil, "let the job or step with this `name` go on, that waits for a person; may be given more than once")
	f.StringVar(&o.Executor, "executor", "docker", "how steps run: `docker`, or process, which isolates nothing")
	f.StringVar(&o.DockerSocket, "docker-socket", "", "the `path` of the Docker engine's socket (default: DOCKER_HOST, or the current Docker context)")
	f.StringVar(&o.DefaultImage, "default-image", "ubuntu", "the `image` of jobs that name none")
	f.StringVar((*string)(&o.Pull), "pull", string(executor.PullIfNotPresent), "when an image is asked for at its registry: `if-not-present`, always or never")
	f.StringVar(&o.ArtifactsDir, "artifacts", "", "unpack what jobs leave into this `folder`, one below it for each job")
	f.StringVar(&o.color, "color", "auto", "colour the output: `auto` (at a terminal, unless NO_COLOR is set), always or never")
	f.BoolVarP(&o.verbose, "verbose", "v", false, "say what narwhal itself does")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			o.Job = args[0]
		}
		return o.run(cmd.Context())
	}
	return cmd
}

// run runs the build and converts its result to an exit status.
func (o *runOptions) run(ctx context.Context) error {
	if err := o.complete(); err != nil {
		return err
	}
	p, err := newPrinter(os.Stdout, os.Stderr, o.color)
	if err != nil {
		return err
	}
	log := slog.New(slog.DiscardHandler)
	if o.verbose {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	err = localrun.Run(ctx, o.Config, p, log)
	if errs, ok := errors.AsType[pipeline.Errors](err); ok {
		p.pipelineErrors(errs)
		return exit.Error{Code: exit.Failed}
	}
	if _, ok := errors.AsType[*localrun.UnknownInputError](err); ok {
		return exit.Misuse("%w", err)
	}
	switch {
	case errors.Is(err, localrun.ErrInterrupted):
		return exit.Error{Code: exit.Interrupted}
	case errors.Is(err, localrun.ErrBadSelection):
		return exit.Error{Code: exit.Usage}
	case errors.Is(err, localrun.ErrFailed):
		return exit.Error{Code: exit.Failed}
	}
	return err
}

// complete validates the flags and fills in the rest of the configuration.
func (o *runOptions) complete() (err error) {
	if err := flags.CheckInputs(o.inputs); err != nil {
		return err
	}
	o.Inputs = make(map[string]string, len(o.inputs))
	for _, pair := range o.inputs {
		name, value, _ := strings.Cut(pair, "=")
		o.Inputs[name] = value
	}
	if o.Executor != worker.Docker && o.Executor != worker.Process {
		return exit.Misuse("--executor %q: want docker or process", o.Executor)
	}
	if err := o.Pull.Validate(); err != nil {
		return exit.Misuse("--pull %q: %w", o.Pull, err)
	}
	if o.Secrets, err = readSecretFiles(o.secretFiles); err != nil {
		return err
	}
	o.Version, o.GitEnv = version, checkout.Environment(os.Getenv)
	o.Binary, err = executable()
	return err
}

// readSecretFiles merges .env files; a later file overrides an earlier one. An empty value unsets the secret.
func readSecretFiles(paths []string) (map[string]string, error) {
	secrets := make(map[string]string)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("--secret-file: %w", err)
		}
		values, err := dotenv.Parse(path, data)
		if err != nil {
			return nil, exit.Misuse("--secret-file %w", err)
		}
		maps.Copy(secrets, values)
	}
	maps.DeleteFunc(secrets, func(_, value string) bool { return value == "" })
	return secrets, nil
}
