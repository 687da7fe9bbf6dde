package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func webhookCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "webhook",
		Short: "Manage outgoing webhooks",
		Long: `Manage the webhooks that narwhal sends when the status of a build changes. For
webhooks that forges send to narwhal, see "narwhal hooks".`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(webhookSet(), webhookList(), webhookTest(), webhookRemove())
	return cmd
}

func webhookList() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List outgoing webhooks and their latest delivery results",
		Args:  cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Webhooks(ctx)
		if err != nil {
			return err
		}
		return r.print(struct {
			Webhooks []api.Webhook `json:"webhooks"`
		}{all}, func(w io.Writer) {
			terminal.Row(w, "NAME", "FORMAT", "URL", "REPO", "ON", "PENDING", "DROPPED", "LAST", "AGE", "REASON")
			for _, h := range all {
				on := make([]string, len(h.On))
				for i, s := range h.On {
					on[i] = string(s)
				}
				statuses := strings.Join(on, ",")
				if h.OnChange {
					statuses = strings.TrimSpace(statuses + " (changes only)")
				}
				cells := []any{h.Name, cmp.Or(string(h.Format), jsonFormat), strings.TrimSpace(h.URL + " " + h.Room), h.Repos, statuses}
				terminal.Row(w, append(cells, deliveryCells(h.Told)...)...)
			}
		})
	}))
}

func webhookTest() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "test NAME",
		Short: "Send one test event and show the response",
		Args:  cobra.ExactArgs(1),
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		result, err := r.client.TestWebhook(ctx, args[0])
		if err != nil {
			return err
		}
		err = r.print(result, func(w io.Writer) { terminal.Row(w, deliveryOutcome(&result), result.Text) })
		if err != nil || result.Fate == fsm.Delivered {
			return err
		}
		return fmt.Errorf("webhook %s did not accept the test event", args[0])
	}))
}

func webhookRemove() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Delete an outgoing webhook",
		Args:  cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		return r.client.RemoveWebhook(ctx, args[0])
	})
}
