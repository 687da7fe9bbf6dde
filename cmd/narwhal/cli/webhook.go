package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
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

func webhookSet() *cobra.Command {
	var r remote
	var h api.NewWebhook
	var file string
	var on []string
	cmd := &cobra.Command{
		Use:   "set NAME URL",
		Short: "Create or replace an outgoing webhook",
		Long: `Create or replace an outgoing webhook that sends build events to URL.

Each request is signed with a secret. If narwhal generates the secret, it prints
it once and cannot show it again.`,
		Example: `narwhal webhook set chat https://chat.example.com/narwhal --repo 'acme/*' --on failed,errored`,
		Args:    cobra.ExactArgs(2),
	}
	cmd.Flags().StringVar(&h.Repos, "repo", "",
		"send only builds of this `repository`, or of a pattern such as acme/* or acme/** (includes subgroups)")
	cmd.Flags().StringSliceVar(&on, "on", nil,
		"send only these build statuses: queued, running, passed, failed, errored or canceled; repeatable "+
			"(default: all)")
	cmd.Flags().StringVar(&file, "secret-file", "",
		"read the signing secret from this `file` (default: keep the current secret, or generate one)")
	cmd.Flags().BoolVar(&h.Anew, "new-secret", false, "generate a new signing secret and print it")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if h.Anew && file != "" {
			return exit.Misuse("--new-secret and --secret-file are mutually exclusive")
		}
		h.URL = args[1]
		for _, status := range on {
			h.On = append(h.On, fsm.Status(status))
		}
		if file != "" {
			secret, err := flags.ReadSecret(file)
			if err != nil {
				return fmt.Errorf("--secret-file: %w", err)
			}
			h.Secret = secret
		}
		generated, err := r.client.SetWebhook(ctx, args[0], h)
		if err != nil {
			return err
		}
		switch {
		case generated != "":
			r.infof("webhook %s signs with this secret, which is not shown again; test it with `narwhal webhook test %s`", args[0], args[0])
			fmt.Fprintln(r.out, generated)
		case file == "":
			r.infof("webhook %s keeps its signing secret; use --new-secret to generate a new one", args[0])
		}
		return nil
	})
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
			terminal.Row(w, "NAME", "URL", "REPO", "ON", "PENDING", "DROPPED", "LAST", "AGE", "REASON")
			for _, h := range all {
				on := make([]string, len(h.On))
				for i, s := range h.On {
					on[i] = string(s)
				}
				terminal.Row(w, append([]any{h.Name, h.URL, h.Repos, strings.Join(on, ",")}, deliveryCells(h.Told)...)...)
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
