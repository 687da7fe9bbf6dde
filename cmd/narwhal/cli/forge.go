package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func forgeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forge",
		Short: "Connect GitHub, GitLab, Gitea or Forgejo",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(forgeConnect(), forgeRepos(), forgeSet(), forgeJobStatuses(), forgeList(), forgeRemove())
	return cmd
}

func forgeSet() *cobra.Command {
	var r remote
	var f api.NewForge
	var file, kind string
	cmd := &cobra.Command{
		Use:   "set ADDRESS",
		Short: "Send only commit statuses to a forge",
		Long: `Report build results to a forge as commit statuses. Unlike "narwhal forge
connect", this neither registers webhooks nor clones with the token.

ADDRESS is the start of the repositories' clone URLs, without "https://". It is
a host, optionally followed by a path. If several addresses match a repository,
the longest one is used.

The forge's access token is read from standard input or --file. It needs
permission to set commit statuses.`,
		Example: `narwhal forge set github.com < token
narwhal forge set git.example.com/acme --kind gitea --file token`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&kind, "kind", "",
		"type of forge: github, gitlab or gitea (also for Forgejo); optional for github.com, gitlab.com and "+
			"codeberg.org")
	cmd.Flags().StringVar(&f.URL, "url", "", "`URL` of the forge's API (default: the standard location on that host)")
	cmd.Flags().StringVar(&file, "file", "", "read the token from this `file` (default: standard input)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		token, err := (&valueFlags{file: file}).readToken(cmd)
		if err != nil {
			return err
		}
		f.Kind, f.Token = fsm.TargetKind(kind), token
		if err := r.client.SetForge(ctx, args[0], f); err != nil {
			return err
		}
		r.infof("%s will receive the statuses of new builds; check the deliveries with `narwhal forge list`", args[0])
		return nil
	})
}

func forgeList() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List forges and their latest delivery results",
		Args:  cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Forges(ctx)
		if err != nil {
			return err
		}
		return r.print(struct {
			Forges []api.Forge `json:"forges"`
		}{all}, func(w io.Writer) {
			terminal.Row(w, "ADDRESS", "KIND", "URL", "ACCOUNT", "STATUSES", "PENDING", "DROPPED", "LAST", "AGE", "REASON")
			for _, f := range all {
				terminal.Row(w, append([]any{f.Address, f.Kind, f.URL, f.Account, describeStatuses(f)}, deliveryCells(f.Told)...)...)
			}
		})
	}))
}

// deliveryCells returns the PENDING, DROPPED, LAST, AGE and REASON cells for a forge or an outgoing webhook.
func deliveryCells(stats api.DeliveryStats) []any {
	if stats.Last == nil {
		return []any{stats.Waiting, stats.Dropped, "", "", ""}
	}
	reason := stats.Last.Text
	if stats.RestUntil != nil && stats.Waiting > 0 {
		reason += fmt.Sprintf("; next retry in %s", max(time.Until(*stats.RestUntil), 0).Round(time.Second))
	}
	if stats.RateLimit != "" {
		reason = strings.TrimPrefix(reason+"; "+stats.RateLimit, "; ")
	}
	return []any{stats.Waiting, stats.Dropped, deliveryOutcome(stats.Last), terminal.Age(stats.Last.At), reason}
}

// deliveryOutcome formats the result of a delivery, with the HTTP status code if there was a response.
func deliveryOutcome(result *fsm.DeliveryResult) string {
	outcome := string(result.Fate)
	switch result.Fate {
	case fsm.Delivered:
		outcome = "delivered"
	case fsm.Rejected:
		outcome = "rejected"
	}
	if result.Code == 0 {
		return outcome
	}
	return fmt.Sprintf("%s (%d)", outcome, result.Code)
}

func forgeRemove() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "rm ADDRESS",
		Short: "Disconnect a forge and delete its credentials",
		Args:  cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		return r.client.RemoveForge(ctx, addressOf(args[0]))
	})
}
