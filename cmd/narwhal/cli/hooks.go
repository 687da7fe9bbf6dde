package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/inbox"
)

func hooksCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "hooks",
		Short: "Inspect and replay incoming webhooks",
		Long: `Inspect and replay the webhooks that forges sent to the cluster. For webhooks
that narwhal sends, see "narwhal webhook".`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(hooksList(), hooksShow(), hooksReplay())
	return cmd
}

func hooksList() *cobra.Command {
	var r remote
	var f client.HookFilter
	var outcome string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List incoming webhooks, newest first",
		Long: `List the webhooks that all nodes received, newest first, with the outcome of
each.

The outcome is "waiting" (not yet submitted to the leader), "accepted", "known"
(the commit already had a build), "ignored" (nothing to build), "refused"
(unsigned, invalid or over the queue limit) or "failed" (waited too long; replay
it).`,
		Example: `narwhal hooks list --repo acme/api
narwhal hooks list --outcome refused`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&f.Repo, "repo", "", "filter by `repository`")
	cmd.Flags().StringVar(&outcome, "outcome", "",
		"filter by outcome: waiting, accepted, known, ignored, refused or failed")
	cmd.Flags().IntVar(&f.Limit, "limit", 50, "maximum number of webhooks to list, 1 to 200")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		f.Outcome = inbox.Status(outcome)
		if outcome != "" && !slices.Contains(inbox.Statuses(), f.Outcome) {
			return exit.Misuse("--outcome %q: want one of %v", outcome, inbox.Statuses())
		}
		if f.Limit < 1 || f.Limit > 200 {
			return exit.Misuse("--limit %d: want 1 to 200", f.Limit)
		}
		list, err := r.client.Hooks(ctx, f)
		if err != nil {
			return err
		}
		for _, m := range list.Missing {
			r.infof("the list omits the webhooks of node %s, which is unreachable (%s)", m.NodeName, m.Reason)
		}
		return r.print(list, func(w io.Writer) {
			terminal.Row(w, "ID", "AGE", "REPO", "EVENT", "OUTCOME", "BUILD", "NODE", "REASON")
			for _, d := range list.Deliveries {
				terminal.Row(w, d.ID, terminal.Age(d.At), d.Repo, eventOf(&d), d.Status, buildOf(&d), d.NodeName, d.Reason)
			}
		})
	}))
}

func eventOf(d *api.Delivery) string {
	if d.Event == "" {
		return d.Path
	}
	return d.Event
}

func buildOf(d *api.Delivery) string {
	if d.Build == 0 {
		return ""
	}
	return fmt.Sprint(d.Build)
}

func hooksShow() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show an incoming webhook and its body",
		Long: `Show an incoming webhook and its body. The body of a webhook without a valid
signature is not stored.`,
		Args: cobra.ExactArgs(1),
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		d, err := r.client.Hook(ctx, args[0])
		if err != nil {
			return err
		}
		if err := r.print(d, func(w io.Writer) {
			terminal.Row(w, "webhook", d.ID)
			terminal.Row(w, "received", d.At.Local().Format("2006-01-02 15:04:05")+" by "+d.NodeName+", "+d.Path)
			terminal.Row(w, "repo", d.Repo)
			terminal.Row(w, "event", d.Event)
			terminal.Row(w, "delivery ID", d.ForgeID)
			terminal.Row(w, "outcome", d.Status)
			terminal.Row(w, "build", buildOf(&d.Delivery))
			terminal.Row(w, "reason", d.Reason)
			terminal.Row(w, "replays", d.Replays)
		}); err != nil || r.machineReadable() || d.Body == "" {
			return err
		}
		fmt.Fprintln(r.out)
		for line := range strings.SplitSeq(strings.TrimRight(d.Body, "\r\n"), "\n") {
			fmt.Fprintln(r.out, terminal.Plain(line))
		}
		return nil
	}))
}

func hooksReplay() *cobra.Command {
	var r remote
	var force bool
	cmd := &cobra.Command{
		Use:   "replay ID",
		Short: "Process an incoming webhook again",
		Long: `Process an incoming webhook again. If its commit already has a build, no new
build starts unless you pass --force.`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&force, "force", false, "start a new build even if the commit already has one")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		d, err := r.client.ReplayHook(ctx, args[0], force, client.NewKey())
		if err != nil {
			return err
		}
		return r.print(d, func(w io.Writer) {
			switch {
			case d.Status == inbox.Known:
				terminal.Row(w, fmt.Sprintf("the commit already has build %d; use --force to build it again", d.Build))
			case d.Build != 0:
				terminal.Row(w, fmt.Sprintf("build %d", d.Build))
			case d.Reason != "":
				terminal.Row(w, fmt.Sprintf("%s: %s", d.Status, d.Reason))
			default:
				terminal.Row(w, d.Status)
			}
		})
	}))
}
