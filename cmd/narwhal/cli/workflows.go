package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

// addWorkflowFlag adds --workflow to a command that starts a manual build.
func addWorkflowFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "workflow", "", "run only the workflow in this `file`, such as release.yml, with the event workflow_dispatch")
}

// listStartable prints the workflows that `narwhal start` accepts for a ref, and all inputs.
func (r *remote) listStartable(ctx context.Context, repo, ref string) error {
	resolved, err := r.client.ResolveRef(ctx, repo, ref)
	if err != nil {
		return err
	}
	if resolved.Warning != "" {
		r.infof("warning: %s", resolved.Warning)
	}
	return r.print(resolved, func(w io.Writer) {
		terminal.Row(w, "WORKFLOW", "INPUT", "TYPE", "DEFAULT", "DESCRIPTION")
		showDeclaredInputs(w, "", resolved.Inputs)
		for _, workflow := range resolved.Workflows {
			switch {
			case workflow.Error != "":
				r.infof("warning: %s", workflow.Error)
			case workflow.Dispatch:
				terminal.Row(w, workflow.File, "", "", "", workflow.Name)
				showDeclaredInputs(w, workflow.File, workflow.Inputs)
			}
		}
	})
}

func showDeclaredInputs(w io.Writer, workflow string, inputs []pipeline.Input) {
	for _, in := range inputs {
		kind, value := in.Type, in.Default
		if len(in.Options) > 0 {
			kind = strings.Join(in.Options, "|")
		}
		if in.Required && !in.HasDefault {
			value = "(required)"
		}
		terminal.Row(w, workflow, in.Name, kind, value, in.Description)
	}
}

// offerWorkflows asks the user to turn on the workflows of a new repository that has no pipeline file. Without a
// terminal, it prints the command for that.
func (r *remote) offerWorkflows(ctx context.Context, cmd *cobra.Command, added api.RepoResult, given api.RepoOptions) error {
	name := added.Repo.Name
	if _, decided := given.Settings[settings.Workflows]; decided || added.RemoteError != "" {
		return nil
	}
	// After an error, the first build gives the same advice.
	if resolved, _ := r.client.ResolveRef(ctx, name, ""); !resolved.OnlyWorkflows {
		return nil
	}
	r.infof("%s has GitHub Actions workflows and no pipeline file", name)
	const question = "Run its workflows? Those that the forge also runs will run twice."
	if terminalInput(cmd) == nil || r.machineReadable() || !confirm(cmd, question) {
		r.infof("to run its workflows, use `narwhal repo set %s --workflows`", name)
		return nil
	}
	change := api.RepoChange{RepoOptions: api.RepoOptions{Settings: map[string]string{settings.Workflows: "true"}}}
	if _, err := r.client.ChangeRepo(ctx, name, change); err != nil {
		return fmt.Errorf("turn on workflows: %w", err)
	}
	r.infof("turned on workflows; run them now with `narwhal start %s`", name)
	return nil
}
