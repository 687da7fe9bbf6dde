package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

const trustLevelsHelp = `  protected   builds of protected branches and tags
  repository  builds of other refs, and of "narwhal push"
  fork        pull requests from forks`

func workerTokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage worker tokens",
		Long: `Manage the tokens with which workers join. A token fixes the jobs that its
workers get.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(workerTokenAdd(), workerTokenList(), workerTokenRemove())
	return cmd
}

// workerTokenFlags holds the flags of "workers token add".
type workerTokenFlags struct {
	token         api.NewWorkerToken
	trust, labels []string
	expires       time.Duration
}

func (c *workerTokenFlags) register(f *pflag.FlagSet) {
	f.StringSliceVar(&c.trust, "trust", nil,
		"trust level of the workers' jobs: protected, repository or fork; required; repeatable with --single-use")
	f.StringSliceVar(&c.labels, "label", nil, "give the workers a `key=value` label that jobs can require; repeatable")
	f.StringSliceVar(&c.token.Repos, "repo", nil,
		"restrict to this `repository`, or to all of an owner's with acme/*; repeatable (default: no restriction)")
	f.StringSliceVar(&c.token.Allow, "allow", nil,
		"let the workers offer the capability with this `name`, as in \"narwhal node --allow\"; repeatable")
	f.BoolVar(&c.token.Ephemeral, "ephemeral", false, "give each worker only one job")
	f.BoolVar(&c.token.SingleUse, "single-use", false, "let only one worker join")
	durationflag.Var(f, &c.expires, "expires", 0, "how long new workers can join (default: until the token is revoked)")
}

// request returns the token that the flags describe. The cluster validates it further.
func (c *workerTokenFlags) request(name string) (t api.NewWorkerToken, err error) {
	t = c.token
	t.Name, t.Labels = name, make(map[string]string)
	if len(c.trust) == 0 {
		return t, exit.Misuse("--trust is required, because a job can take over its worker; "+
			"choose the level of the jobs that these workers run:\n%s", trustLevelsHelp)
	}
	for _, level := range c.trust {
		t.Trust = append(t.Trust, fsm.TrustLevel(level))
	}
	for _, label := range c.labels {
		key, value, ok := strings.Cut(label, "=")
		if !ok || key == "" {
			return t, exit.Misuse("--label %q: want key=value", label)
		}
		t.Labels[key] = value
	}
	t.ExpiresIn, err = expiresIn(c.expires)
	return t, err
}

func workerTokenAdd() *cobra.Command {
	var r remote
	var options workerTokenFlags
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Create a worker token",
		Long: `Create a worker token and print it. The cluster stores only its hash, so it
cannot be shown again. The names of its workers start with NAME.

A job can take over its worker, so a worker runs the jobs of one trust level:

` + trustLevelsHelp + `

A single-use token can list several levels. Its first job then selects one.`,
		Example: `narwhal workers token add office --trust repository > worker-token

# Run each job of a fork on a new worker
narwhal workers token add forks --trust fork --ephemeral --repo 'acme/*'`,
		Args: cobra.ExactArgs(1),
	}
	options.register(cmd.Flags())
	completeFlagValues(cmd, "trust", []string{"protected", "repository", "fork"})
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		t, err := options.request(args[0])
		if err != nil {
			return err
		}
		created, err := r.client.CreateWorkerToken(ctx, t, client.NewKey())
		if err != nil {
			return err
		}
		r.infof("created worker token %s for the trust level %s, valid %s",
			created.Name, trustCell(created.Trust), validity(created.Expires))
		r.infof("save it as worker-token on the worker's host, and run: %s", created.Command)
		return r.print(created, func(w io.Writer) { fmt.Fprintln(w, created.Secret) })
	}))
}

func workerTokenList() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List worker tokens, without their values",
		Args:    cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.WorkerTokens(ctx)
		if err != nil {
			return err
		}
		return r.print(all, func(w io.Writer) {
			terminal.Row(w, "NAME", "TRUST", "REPOSITORIES", "LABELS", "OPTIONS", "WORKERS", "VALID", "CREATED BY", "AGE")
			for _, t := range all {
				valid := validity(t.Expires)
				if t.Used {
					valid = "used"
				}
				terminal.Row(w, t.Name, trustCell(t.Trust), cmp.Or(strings.Join(t.Repos, ","), "all"),
					labelsCell(t.Labels), workerTokenOptions(&t), t.Workers, valid, t.By, terminal.Age(t.At))
			}
		})
	}))
}

func workerTokenOptions(t *api.WorkerToken) string {
	var options []string
	if t.Pool != "" {
		options = append(options, "pool "+t.Pool)
	}
	if t.Ephemeral {
		options = append(options, "ephemeral")
	}
	if t.SingleUse {
		options = append(options, "single-use")
	}
	for _, entry := range t.Allow {
		options = append(options, "allow "+entry)
	}
	return strings.Join(options, ", ")
}

func labelsCell(labels map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, key+"="+labels[key])
	}
	return strings.Join(pairs, ",")
}

func trustCell(levels []fsm.TrustLevel) string {
	names := make([]string, len(levels))
	for i, level := range levels {
		names[i] = string(level)
	}
	return strings.Join(names, ",")
}

func workerTokenRemove() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Revoke a worker token",
		Long: `Revoke a worker token by name or ID. Its workers are disconnected, and their
jobs run again elsewhere unless they deploy.`,
		Example: `narwhal workers token rm office`,
		Args:    cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		err := r.client.RevokeWorkerToken(ctx, args[0])
		if err == nil {
			r.infof("revoked worker token %s", args[0])
		}
		return err
	})
}

func completeWorkerTokens(ctx context.Context, c *client.Client) ([]string, error) {
	tokens, err := c.WorkerTokens(ctx)
	var names []string
	for _, t := range tokens {
		names = append(names, t.Name)
	}
	return names, err
}
