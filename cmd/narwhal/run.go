//go:build linux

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
	"github.com/codepr/narwhal/cmd/narwhal/internal/dotenv"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localrun"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/pipeline"
)

// runOptions holds the flags of `narwhal run`.
type runOptions struct {
	localrun.Config
	inputs      []string // name=value
	settings    []string // name=value
	variables   flags.Variables
	source      flags.Source
	allow       flags.Allow
	secretFiles []string
	jobEnv      []string
	color       string // auto, always or never
	verbose     bool
}

func runCommand() *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use:   "run [JOB]",
		Short: "Run the pipeline locally, without a cluster",
		Long: `Run the narwhal.yml of the current directory on this machine, with the same
scheduler, runner and containers as a cluster. Uncommitted changes are included;
files that git ignores are not. With JOB, run only that job and the jobs that it
needs, regardless of their conditions. JOB can also name a pipeline of
.narwhal/.

The build has the event manual. If that would run no job, it has the event push.
Use --event, --branch, --tag and --base to simulate another build.

In a repository without narwhal.yml, run its GitHub Actions workflows, for a
push or else a pull request. Their conditions always apply. --workflow runs one
workflow, with the event workflow_dispatch if it has that.

Naming a manual job as JOB approves it. Other manual jobs and all manual steps
are skipped, with their dependents, unless --approve names them.

The exit status is 0 if the build passed, and 1 if it did not or if nothing ran.
It is 2 if a job, step or input does not exist, or if JOB needs a job or step
that is not approved.`,
		Example: `# Run all jobs
narwhal run

# Run one job and the jobs that it needs, with an input
narwhal run test --input level=debug

# Run the jobs that a push to main would run
narwhal run --event push --branch main

# Run one workflow, in an image of your choice
narwhal run --workflow ci.yml --set 'runs-on=ubuntu-* image=ubuntu:24.04'

# Provide secrets, and save the artifacts in ./out
narwhal run --secret-file .env.ci --artifacts out`,
		Args: cobra.MaximumNArgs(1),
	}
	f := cmd.Flags()
	f.StringVarP(&o.Dir, "directory", "C", ".", "use the git checkout in this `directory`")
	f.StringArrayVar(&o.inputs, "input", nil, "set a pipeline input as `name=value`; repeatable")
	addSimulationFlags(cmd, &o.Simulation)
	o.variables.Register(f)
	o.source.Register(f)
	f.StringArrayVar(&o.settings, "set", nil,
		"apply a cluster's setting as `name=value`, such as runs-on or action-mirrors; repeatable")
	f.StringArrayVar(&o.secretFiles, "secret-file", nil,
		"read secrets from this `file` in .env format; repeatable, and later files take precedence")
	f.StringArrayVar(&o.Approve, "approve", nil, "approve the manual job or step with this `name`; repeatable")
	o.allow.Register(f)
	f.StringVar(&o.Executor, "executor", "docker", "how steps run: docker, or process (no isolation)")
	addJobHomeFlag(f, &o.JobHome)
	addJobEnvFlag(f, &o.jobEnv)
	f.StringVar(&o.DockerSocket, "docker-socket", "",
		"`path` of the Docker socket; the engine must be local, so ssh:// and TLS are rejected (default: "+
			"DOCKER_HOST, then DOCKER_CONTEXT, then the current Docker context)")
	f.StringVar(&o.DefaultImage, "default-image", "ubuntu", "`image` for jobs that do not specify one")
	f.StringVar((*string)(&o.Pull), "pull", string(executor.PullIfNotPresent),
		"when to pull images: if-not-present, always or never")
	addBuilderFlags(f, &o.Builder)
	f.StringVar(&o.ArtifactsDir, "artifacts", "",
		"extract each job's artifacts into a subdirectory of this `directory`")
	f.StringVar(&o.color, "color", "auto",
		"when to use color: auto (on a terminal, unless NO_COLOR is set), always or never")
	f.BoolVarP(&o.verbose, "verbose", "v", false, "print narwhal's own log to standard error")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			o.Job = args[0]
		}
		return o.run(cmd.Context())
	}
	return cmd
}

func addSimulationFlags(cmd *cobra.Command, s *localrun.Simulation) {
	f := cmd.Flags()
	f.StringVar((*string)(&s.Event), "event", "",
		"`name` of the event to simulate: push, tag, pull_request, manual, schedule, release, workflow_dispatch or merge_group")
	f.Func("event-file", "read members of github.event from this JSON `file`", s.ReadEvent)
	f.StringVar(&s.Workflow, "workflow", "", "run only the GitHub Actions workflow in this `file`")
	f.StringVar(&s.Branch, "branch", "", "simulate a build of the branch with this `name` (default: the current branch)")
	f.StringVar(&s.Tag, "tag", "", "simulate a build of the tag with this `name`; implies --event tag")
	f.StringVar(&s.Base, "base", "",
		"simulate a pull request into the branch with this `name`; implies --event pull_request")
}

// run runs the build and converts its result to an exit status.
func (o *runOptions) run(ctx context.Context) error {
	if err := o.complete(); err != nil {
		return err
	}
	if err := o.Simulation.Validate(ctx); err != nil {
		return exit.Misuse("%w", err)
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
	_, unknownInput := errors.AsType[*localrun.UnknownInputError](err)
	if _, usage := errors.AsType[localrun.UsageError](err); usage || unknownInput {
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
	if o.JobHome, err = createJobHome(o.JobHome, o.Executor); err != nil {
		return exit.Misuse("%w", err)
	}
	if o.Executor == worker.Process && os.Getenv("PATH") != "" { // the steps find the tools that the user's shell finds
		o.jobEnv = append(o.jobEnv, "PATH")
	}
	if o.JobEnv, err = readJobEnv(o.jobEnv, o.Executor); err != nil {
		return exit.Misuse("%w", err)
	}
	if o.Allow, err = o.allow.Parse(o.Executor); err != nil {
		return exit.Misuse("%w", err)
	}
	if err := o.Builder.Validate(); err != nil {
		return exit.Misuse("%w", err)
	}
	if err := o.Pull.Validate(); err != nil {
		return exit.Misuse("--pull %q: %w", o.Pull, err)
	}
	if o.Variables, err = o.variables.Parse(); err != nil {
		return err
	}
	if o.Settings, err = settings.ParsePairs(o.settings); err != nil {
		return exit.Misuse("--set: %w", err)
	}
	if o.PipelinePath, o.Clones, err = o.source.Parse(); err != nil {
		return err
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
