package cli

import (
	"context"
	"fmt"
	"maps"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func retryCommand() *cobra.Command {
	var r remote
	var failed, noInputs, rollback, debug bool
	var inputs []string
	var fromStep, workflow string
	cmd := &cobra.Command{
		Use:   "retry BUILD | JOB",
		Short: "Run a build again, or only some of its jobs",
		Long: `Start a new build of the same commit and print its number. The new build has the
same inputs unless you change them.

If you name a job, the new build runs that job and the jobs that depend on it.
It reuses the results of the other jobs, including failures. If the job's build
has not finished, they run again in that build instead; so do the jobs of
--failed and --workflow. With --from-step, the job starts at that step. The step
before it must have "checkpoint: true", and the job must not have passed.`,
		Example: `narwhal retry 42

# Run only the jobs that did not pass
narwhal retry 42 --failed

# Run only one workflow, with debug logging
narwhal retry 42 --workflow ci.yml --debug

# Run only one job and its dependents
narwhal retry 42.3

# Continue a job at its step "deploy"
narwhal retry 42.3 --from-step deploy

# Deploy an earlier commit again
narwhal retry 40.3 --rollback

# Change one input
narwhal retry 42 --input level=debug`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&failed, "failed", false,
		"run only the jobs that did not pass, and reuse the results and artifacts of the others")
	cmd.Flags().StringArrayVar(&inputs, "input", nil, "override a pipeline input as `name=value`; repeatable")
	cmd.Flags().BoolVar(&noInputs, "no-inputs", false,
		"discard the original build's inputs and use only those from --input")
	cmd.Flags().StringVar(&fromStep, "from-step", "",
		"start the job at the step with this `name`, from the checkpoint before it")
	cmd.Flags().StringVar(&workflow, "workflow", "",
		"run only the workflow with this `file` or name, and reuse the results of the other jobs")
	cmd.Flags().BoolVar(&debug, "debug", false, "turn on debug logging in the workflows that run again")
	addRollbackFlag(cmd, &rollback)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if err := checkWorkflowFlag(cmd, args[0]); err != nil {
			return err
		}
		if fromStep == "" && cmd.Flags().Changed("from-step") {
			return exit.Misuse("--from-step needs the name of a step")
		}
		if isJobID(args[0]) {
			opts := api.JobRetry{FromStep: fromStep, Rollback: rollback, Debug: debug}
			return r.retryJob(ctx, args[0], opts, failed || noInputs || len(inputs) > 0)
		}
		id, err := parseBuild(args[0])
		if err != nil {
			return err
		}
		if fromStep != "" {
			return exit.Misuse("--from-step applies to one job, such as %d.1; `narwhal build %d` lists the jobs", id, id)
		}
		if err := flags.CheckInputs(inputs); err != nil {
			return err
		}
		if (failed || workflow != "") && (noInputs || len(inputs) > 0) {
			return exit.Misuse("--failed and --workflow reuse results that depend on the original inputs; " +
				"remove --input and --no-inputs, or retry the whole build")
		}
		scope := "all jobs"
		if failed {
			scope = "the failed jobs"
		}
		if workflow != "" {
			scope += " of " + workflow
		}
		opts := api.Retry{Failed: failed, Workflow: workflow, Debug: debug, Rollback: rollback}
		if noInputs || len(inputs) > 0 {
			if opts.Inputs, err = r.retryInputs(ctx, id, noInputs, inputs); err != nil {
				return err
			}
		}
		b, err := r.client.RetryBuildWith(ctx, id, opts, client.NewKey())
		if err != nil {
			return err
		}
		fmt.Fprintln(r.out, b.ID)
		if b.ID != id {
			scope += fmt.Sprintf(" of build %d", id)
		}
		r.infof("build %d retries %s; follow it with `narwhal logs -f %d`", b.ID, scope, b.ID)
		r.printJobWarnings(b)
		return nil
	})
}

func (r *remote) retryJob(ctx context.Context, arg string, opts api.JobRetry, hasBuildFlags bool) error {
	id, err := fsm.ParseJobID(arg)
	if err != nil {
		return exit.Misuse("%w", err)
	}
	if hasBuildFlags {
		return exit.Misuse("--failed, --input and --no-inputs apply only to a build; remove them, or retry build %d", id.Build)
	}
	scope := "job " + id.String()
	if opts.FromStep != "" {
		if err := r.checkHasCheckpoints(ctx, id); err != nil {
			return err
		}
		scope += " from step " + opts.FromStep + ","
	}
	b, err := r.client.RetryJobWith(ctx, id, opts, client.NewKey())
	if err != nil {
		return err
	}
	fmt.Fprintln(r.out, b.ID)
	r.infof("build %d retries %s and its dependents; follow it with `narwhal logs -f %d`", b.ID, scope, b.ID)
	r.printJobWarnings(b)
	return nil
}

// printJobWarnings prints the warnings of a build that are not about its pipeline file, such as a missing rollback.
func (r *remote) printJobWarnings(b api.Build) {
	for _, w := range b.Warnings {
		if w.File == "" {
			r.infof("warning: %s", terminal.Plain(w.Message))
		}
	}
}

// checkHasCheckpoints returns an error if a job has no checkpoint steps. A node of an older release reports none, and
// would ignore the step and run the whole job.
func (r *remote) checkHasCheckpoints(ctx context.Context, id fsm.JobID) error {
	j, err := r.client.Job(ctx, id)
	if err == nil && len(j.Checkpoints) == 0 {
		return fmt.Errorf(`job %s has no step with "checkpoint: true"; add one to the pipeline, or omit --from-step`, id)
	}
	return err
}

// retryInputs returns the inputs of a build with the overrides applied. If noInputs is set, it returns only the
// overrides.
func (r *remote) retryInputs(
	ctx context.Context, id fsm.BuildID, noInputs bool, overrides []string,
) (map[string]string, error) {
	inputs := make(map[string]string)
	if !noInputs {
		b, err := r.client.Build(ctx, id)
		if err != nil {
			return nil, err
		}
		maps.Copy(inputs, b.Inputs)
	}
	setInputs(inputs, overrides)
	return inputs, nil
}
