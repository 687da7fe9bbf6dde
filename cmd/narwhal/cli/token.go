package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage API tokens",
		Long:  `Manage the tokens that give access to the API and the web UI.`,
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(tokenCreate(), tokenList(), tokenRevoke())
	return cmd
}

func tokenCreate() *cobra.Command {
	var r remote
	var role string
	var expires time.Duration
	t := api.NewToken{}
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an API token",
		Long: `Create an API token and print it. The cluster stores only its hash, so it cannot
be shown again. NAME identifies the token's holder in timelines and the audit
log.

A reader can view builds, logs and nodes. A developer can also start, cancel and
approve builds. An admin can also manage secrets, tokens and nodes.`,
		Example: `narwhal token create dashboard --role reader

# Create a token for one owner's repositories that expires in 30 days
narwhal token create ci --role developer --repo 'acme/*' --expires 30d > token`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&role, "role", string(fsm.RoleReader), "role of the token: reader, developer or admin")
	cmd.Flags().StringSliceVar(&t.Repos, "repo", nil,
		"restrict to this `repository`, or to all of an owner's with acme/*; repeatable (default: no restriction)")
	durationflag.Var(cmd.Flags(), &expires, "expires", 0, "how long the token is valid (default: until it is revoked)")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		t.Name, t.Role = args[0], fsm.Role(role)
		if !fsm.RoleAdmin.Allows(t.Role) {
			return exit.Misuse("--role %q: want reader, developer or admin", role)
		}
		var err error
		if t.ExpiresIn, err = expiresIn(expires); err != nil {
			return err
		}
		created, err := r.client.CreateToken(ctx, t, client.NewKey())
		if err != nil {
			return err
		}
		r.infof("created token %s with role %s for %s, valid %s; revoke it with `narwhal token revoke %s`",
			created.Name, created.Role, tokenScope(created.Repos), validity(created.Expires), created.Name)
		return r.print(created, func(w io.Writer) { fmt.Fprintln(w, created.Secret) })
	}))
}

// expiresIn converts the value of --expires for the API.
func expiresIn(d time.Duration) (string, error) {
	switch {
	case d < 0:
		return "", exit.Misuse("--expires %s: want more than 0", d)
	case d == 0:
		return "", nil
	}
	return d.String(), nil
}

func tokenList() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List API tokens, without their values",
		Long: `List API tokens, without their values. The list omits the cluster's own admin
token, which is the file api-token in each node's data directory.`,
		Args: cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Tokens(ctx)
		if err != nil {
			return err
		}
		return r.print(struct {
			Tokens []api.Token `json:"tokens"`
		}{all}, func(w io.Writer) {
			terminal.Row(w, "NAME", "ROLE", "SCOPE", "VALID", "CREATED BY", "AGE", "ID")
			for _, t := range all {
				terminal.Row(w, t.Name, t.Role, tokenScope(t.Repos), validity(t.Expires), t.By, terminal.Age(t.At), t.ID)
			}
		})
	}))
}

func tokenRevoke() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke an API token",
		Long: `Revoke an API token by name or ID. Web UI sessions that were opened with it end
on all nodes.`,
		Example: `narwhal token revoke dashboard`,
		Args:    cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error { return r.client.RevokeToken(ctx, args[0]) })
}

func tokenScope(repos []string) string {
	if len(repos) == 0 {
		return "all repositories and the cluster"
	}
	return strings.Join(repos, ", ")
}

func validity(t time.Time) string {
	switch {
	case t.IsZero():
		return "until revoked"
	case !time.Now().Before(t):
		return "expired"
	}
	return "until " + t.Local().Format(time.DateTime)
}
