package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

func approvalsCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "approvals",
		Short: "List everything that waits for your approval",
		Long: `List the manual jobs, manual steps, deployments and commits of forks that you
may approve, oldest first. Those that need another role or another approver are
not listed.

To decide, pass the first column to "narwhal approve" or "narwhal reject".`,
		Example: `narwhal approvals`,
		Args:    cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Approvals(ctx)
		if err != nil {
			return err
		}
		if len(all) == 0 && !r.machineReadable() {
			r.infof("nothing waits for your approval")
			return nil
		}
		return r.print(api.ApprovalList{Approvals: all, Total: len(all)}, func(w io.Writer) {
			terminal.Row(w, "APPROVE", "AGE", "REPO", "REF", "COMMIT", "WHAT", "MESSAGE")
			for _, a := range all {
				b := a.Build
				terminal.Row(w, approveArguments(a), terminal.Age(a.Since), b.Repo, strings.TrimPrefix(b.Ref, "refs/heads/"),
					terminal.Short(b.SHA), describeApproval(a), statustext.BuildTitle(b.Runs, b.Message))
			}
		})
	}))
}

// approveArguments returns the arguments of `narwhal approve` for an approval.
func approveArguments(a api.Approval) string {
	target := a.Job.String()
	if a.Kind == "fork" {
		target = fmt.Sprint(a.Job.Build)
	}
	return strings.TrimPrefix(fsm.ApproveCommand(target, a.Step), fsm.ApproveCommand("", ""))
}

func describeApproval(a api.Approval) string {
	if a.Kind == "fork" {
		return "commit of a fork"
	}
	text := a.Name
	if a.Environment != "" {
		text += " to " + a.Environment
	}
	if len(a.Build.Inputs) > 0 {
		text += " with " + inputList(a.Build.Inputs)
	}
	if a.Deployment != nil && a.Deployment.NeedsRollback {
		text += ", needs --rollback"
	}
	if a.Interrupted {
		text += ", may have run before a restore"
	}
	return text
}
