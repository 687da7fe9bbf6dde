package cli

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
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
