package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/fsm"
)

// jsonFormat is the value of --format for signed JSON events. The API omits the format for those.
const jsonFormat = "json"

// webhookFlags holds the flags of `webhook set`.
type webhookFlags struct {
	webhook    api.NewWebhook
	format     string
	secretFile string
	on         []string
}

func webhookSet() *cobra.Command {
	var r remote
	var f webhookFlags
	cmd := &cobra.Command{
		Use:   "set NAME [URL]",
		Short: "Create or replace an outgoing webhook",
		Long: `Create or replace an outgoing webhook that sends build events to URL.

By default each event is JSON, signed with a secret. If narwhal generates the
secret, it prints it once and cannot show it again.

With --format, narwhal sends chat messages. The URL of a Slack, Discord or Teams
webhook is a secret: omit it, and it is read from standard input. For Matrix,
URL is the homeserver and --secret-file has an access token.`,
		Example: `narwhal webhook set chat --format slack --on-change < url
narwhal webhook set room https://matrix.example.com --format matrix --room '!abc:example.com' --secret-file token
narwhal webhook set events https://example.com/narwhal --repo 'acme/*' --on failed,errored`,
		Args: cobra.RangeArgs(1, 2),
	}
	f.register(cmd)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		h, err := f.request(cmd, args[1:])
		if err != nil {
			return err
		}
		generated, err := r.client.SetWebhook(ctx, args[0], h)
		switch {
		case err != nil:
			return err
		case h.Format != "":
			r.infof("webhook %s is saved; send a message with `narwhal webhook test %s`", args[0], args[0])
		case generated != "":
			r.infof("webhook %s signs with this secret, which is not shown again; test it with `narwhal webhook test %s`", args[0], args[0])
			fmt.Fprintln(r.out, generated)
		case f.secretFile == "":
			r.infof("webhook %s keeps its signing secret; use --new-secret to generate a new one", args[0])
		}
		return nil
	})
}

func (f *webhookFlags) register(cmd *cobra.Command) {
	set := cmd.Flags()
	set.StringVar(&f.format, "format", jsonFormat, "message format: json, slack, discord, matrix or teams")
	set.StringVar(&f.webhook.Room, "room", "", "ID of the Matrix room, such as !abc:example.com")
	set.StringVar(&f.webhook.Repos, "repo", "",
		"send only builds of this `repository`, or of a pattern such as acme/* or acme/** (includes subgroups)")
	set.StringSliceVar(&f.on, "on", nil,
		"send only these build statuses: queued, running, passed, failed, errored, canceled or skipped; repeatable "+
			"(default: all for json; passed, failed, errored and skipped for a chat)")
	set.BoolVar(&f.webhook.OnChange, "on-change", false,
		"send a result only if it differs from the previous result of the branch or pull request")
	set.StringVar(&f.secretFile, "secret-file", "",
		"read the signing secret or the Matrix access token from this `file` (default: keep the current one, or "+
			"generate a signing secret)")
	set.BoolVar(&f.webhook.Anew, "new-secret", false, "generate a new signing secret and print it")
}

// request returns the API request. args holds the URL, or is empty.
func (f *webhookFlags) request(cmd *cobra.Command, args []string) (h api.NewWebhook, err error) {
	if h = f.webhook; f.format != jsonFormat {
		h.Format = fsm.ChatFormat(f.format)
	}
	for _, status := range f.on {
		h.On = append(h.On, fsm.Status(status))
	}
	switch {
	case h.Format != "" && h.Format != fsm.FormatMatrix && !h.Format.SecretURL():
		return h, exit.Misuse("unknown --format %q; use json, slack, discord, matrix or teams", f.format)
	case h.Anew && f.secretFile != "":
		return h, exit.Misuse("--new-secret and --secret-file are mutually exclusive")
	case len(args) > 0:
		h.URL = args[0]
	case !h.Format.SecretURL():
		return h, exit.Misuse("the URL is missing; usage: narwhal webhook set NAME URL")
	default:
		if h.URL, err = (&valueFlags{}).readToken(cmd); err != nil {
			return h, err
		}
	}
	if f.secretFile != "" {
		if h.Secret, err = flags.ReadSecret(f.secretFile); err != nil {
			return h, fmt.Errorf("--secret-file: %w", err)
		}
	}
	return h, nil
}
