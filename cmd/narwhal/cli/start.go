package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func startCommand() *cobra.Command {
	var r remote
	var request api.NewBuild
	var inputs []string
	cmd := &cobra.Command{
		Use:   "start REPO",
		Short: "Build a branch or tag of a repository now",
		Long: `Start a build of the current commit of a branch or tag, and print its number.
The cluster reads the commit from the repository's remote, and checks the inputs
against the pipeline file of that commit.

The build has the event manual; with --event, its conditions see another one.
If they skip every job, the command says why and exits with 1. Without --follow,
it waits at most two seconds to find that out.

If the repository runs workflows, --workflow starts one that lists the event
workflow_dispatch. Without that flag and without inputs, the workflows run as
for a push.`,
		Example: `# Build the default branch
narwhal start acme/api

# Build a tag with an input, and stream the logs
narwhal start acme/api --ref v1.4.0 --input target=staging --follow

# Run the jobs that a push would run
narwhal start acme/api --event push

# List the workflows and their inputs, and start one
narwhal start acme/api --list
narwhal start acme/api --workflow release.yml --input version=1.4.0`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&request.Ref, "ref", "", "`name` of the branch or tag to build (default: the default branch)")
	cmd.Flags().StringVar(&request.SHA, "sha", "", "build this commit of the ref instead of its current one; needs the full SHA")
	cmd.Flags().StringArrayVar(&inputs, "input", nil, "set a pipeline input as `name=value`; repeatable")
	addRollbackFlag(cmd, &request.Rollback)
	addEventFlag(cmd, &request.Event)
	addWorkflowFlag(cmd, &request.Workflow)
	list := cmd.Flags().Bool("list", false, "list the inputs and the workflows that can be started, and start nothing")
	follow := addFollowFlag(cmd)
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		if *list {
			return r.listStartable(ctx, args[0], request.Ref)
		}
		if err := flags.CheckInputs(inputs); err != nil {
			return err
		}
		if err := r.checkEvent(ctx, &request.Event); err != nil {
			return err
		}
		request.Repo, request.Inputs = args[0], make(map[string]string)
		setInputs(request.Inputs, inputs)
		b, err := r.client.CreateBuild(ctx, request, client.NewKey())
		if err != nil {
			return err
		}
		return r.reportStarted(ctx, b, *follow)
	}))
}

// setInputs stores arguments of the form name=value in inputs.
func setInputs(inputs map[string]string, args []string) {
	for _, text := range args {
		name, value, _ := strings.Cut(text, "=")
		inputs[name] = value
	}
}

func addFollowFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().BoolP("follow", "f", false, "stream the logs, and exit with 1 unless the build passed")
}

// reportStarted prints the number of a new build. If follow is set, it streams the logs and prints the result instead.
func (r *remote) reportStarted(ctx context.Context, b api.Build, follow bool) error {
	started := fmt.Sprintf("build %d: commit %s on %s of %s", b.ID, terminal.Short(b.SHA), b.Ref, b.Repo)
	if b.Event == fsm.EventSchedule && b.RefState == fsm.RefUnchecked { // the plan job looks up the commit
		started = fmt.Sprintf("build %d: the head of %s of %s", b.ID, b.Ref, b.Repo)
	}
	if follow {
		r.infof("%s", started)
		return r.watchToEnd(ctx, b.ID)
	}
	if !r.machineReadable() {
		fmt.Fprintln(r.out, b.ID)
		r.infof("%s; follow it with `narwhal logs -f %d`", started, b.ID)
	} else if err := r.print(b, nil); err != nil {
		return err
	}
	return r.checkSomethingRuns(ctx, b.ID)
}
