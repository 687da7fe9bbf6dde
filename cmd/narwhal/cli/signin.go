package cli

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func signInCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sign-in",
		Short: "Configure sign-in through OIDC providers and forges",
		Long: `Configure how people sign in. Add a provider with "set", then add its rules
with "allow".`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(signInSet(), signInAllow(), signInDisallow(), signInList(), signInRemove())
	return cmd
}

func signInSet() *cobra.Command {
	var r remote
	var p api.NewSignInProvider
	var kind, secretFile string
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Add or change a sign-in provider",
		Long: `Add or change a sign-in provider. First register narwhal as an application at
the provider, with the callback URL PUBLIC-URL/login/NAME/callback.

With --client-id, the client secret is read from standard input or --file. To
change a provider, give only the flags that change.`,
		Example: `narwhal sign-in set okta --url https://acme.okta.com --client-id ID < secret
narwhal sign-in set github --kind github --url https://github.com \
  --client-id ID --file secret`,
		Args: cobra.ExactArgs(1),
	}
	f := cmd.Flags()
	f.StringVar(&kind, "kind", "", "type of provider: oidc, github, gitlab, gitea or forgejo (default: oidc)")
	f.StringVar(&p.URL, "url", "", "`URL` of the OIDC issuer or of the forge's start page")
	f.StringVar(&p.ClientID, "client-id", "", "client ID of the application at the provider")
	f.StringVar(&secretFile, "file", "", "read the client secret from this `file` (default: standard input)")
	f.StringSliceVar(&p.PublicURLs, "public-url", nil,
		"`URL` at which browsers reach the cluster; repeatable (default: the cluster's URL)")
	f.StringSliceVar(&p.Scopes, "scopes", nil, "OAuth scopes to request instead of the default ones; repeatable")
	f.StringVar(&p.GroupsClaim, "groups-claim", "", "`name` of the OIDC claim that lists groups (default: groups)")
	durationflag.Var(f, &lifetime, "session-lifetime", 0, "how long a session lasts (default: 168h)")
	f.BoolVar(&p.AllowHTTP, "allow-http", false, "accept a provider URL without HTTPS")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) (err error) {
		if !slices.Contains([]string{"", "oidc", "github", "gitlab", "gitea", "forgejo"}, kind) {
			return exit.Misuse("--kind %q: want oidc, github, gitlab, gitea or forgejo", kind)
		}
		if p.Kind = fsm.SignInKind(kind); f.Changed("session-lifetime") {
			p.SessionLifetime = lifetime.String()
		}
		if p.ClientID != "" || secretFile != "" {
			if p.ClientSecret, err = (&valueFlags{file: secretFile}).readToken(cmd); err != nil {
				return err
			}
			if p.ClientSecret == "" {
				return exit.Misuse("the client secret is empty; pass it on standard input or with --file")
			}
		}
		saved, err := r.client.SetSignInProvider(ctx, args[0], p)
		if err != nil {
			return err
		}
		r.infof("saved %s; its callback URL is %s", saved.Name, strings.Join(saved.CallbackURLs, ", "))
		if len(saved.Rules) == 0 {
			r.infof("to enable sign-in, add a rule with `narwhal sign-in allow %s WHO`", saved.Name)
		}
		return r.print(saved, func(io.Writer) {})
	}))
}

func signInAllow() *cobra.Command {
	var r remote
	var rule api.NewSignInRule
	var role string
	cmd := &cobra.Command{
		Use:   "allow PROVIDER WHO",
		Short: "Let a group, organisation, team or user sign in",
		Long: `Let people sign in, and give them a role. The rule replaces one for the same
people and repositories, and applies to open sessions at once.

For an OIDC provider, WHO is group:NAME, email:ADDRESS, email:*@DOMAIN or
id:SUBJECT. Only verified addresses match. The default role is reader.

For a forge, WHO is org:NAME, team:ORG/TEAM, group:PATH, user:LOGIN or
id:NUMBER. People get their roles from their repository permissions, and --role
adds to those.`,
		Example: `narwhal sign-in allow github org:acme
narwhal sign-in allow github user:alice --role admin
narwhal sign-in allow okta group:web --role developer --repo 'acme/web'`,
		Args: cobra.ExactArgs(2),
	}
	cmd.Flags().StringVar(&role, "role", "", "role of these people: reader, developer or admin")
	cmd.Flags().StringSliceVar(&rule.Repos, "repo", nil,
		"limit the role to this `repository`, or to all of an owner's with acme/*; repeatable (default: no limit)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if rule.Who, rule.Role = args[1], fsm.Role(role); role != "" && !fsm.RoleAdmin.Allows(rule.Role) {
			return exit.Misuse("--role %q: want reader, developer or admin", role)
		}
		p, err := r.client.AddSignInRule(ctx, args[0], rule)
		if err == nil && len(p.Rules) > 0 {
			added := p.Rules[len(p.Rules)-1]
			r.infof("%s can sign in at %s/login, with %s", added.Who, p.PublicURLs[0], ruleRole(added))
		}
		return err
	})
}

func ruleRole(rule api.SignInRule) string {
	if rule.Role == "" {
		return "roles from repository permissions"
	}
	return "the role " + string(rule.Role) + " for " + tokenScope(rule.Repos)
}

func signInDisallow() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "disallow PROVIDER WHO",
		Short: "Remove sign-in rules",
		Long: `Remove all rules for WHO, or one rule by its ID. People lose the role at once,
and their sessions end unless another rule admits them.`,
		Example: `narwhal sign-in disallow okta group:web`,
		Args:    cobra.ExactArgs(2),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		return r.client.RemoveSignInRules(ctx, args[0], args[1])
	})
}

func signInList() *cobra.Command {
	var r remote
	cmd := &cobra.Command{Use: "list", Short: "List sign-in providers and their rules", Args: cobra.NoArgs}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.SignInProviders(ctx)
		if err != nil {
			return err
		}
		return r.print(api.SignInProviderList{Providers: all}, func(w io.Writer) {
			terminal.Row(w, "PROVIDER", "KIND", "URL", "WHO", "ROLE", "SCOPE", "RULE")
			for _, p := range all {
				if len(p.Rules) == 0 {
					terminal.Row(w, p.Name, p.Kind, p.URL, "(no rules)", "-", "-", "-")
				}
				for _, rule := range p.Rules {
					scope := tokenScope(rule.Repos)
					if rule.Role == "" {
						scope = "the person's repositories"
					}
					terminal.Row(w, p.Name, p.Kind, p.URL, rule.Who, cmp.Or(rule.Role, "from the forge"), scope, rule.ID)
				}
			}
		})
	}))
}

func signInRemove() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use: "rm NAME", Short: "Remove a sign-in provider and end its sessions",
		Example: `narwhal sign-in rm okta`, Args: cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error { return r.client.RemoveSignInProvider(ctx, args[0]) })
}
