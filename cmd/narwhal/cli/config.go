package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/settings"
)

func configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Manage the settings of the cluster and of repositories",
		Long: `Manage the settings of the cluster and of repositories. A change applies to all
nodes without a restart. A repository's value overrides that of its group, which
overrides that of the cluster. While a setting is unset, each node's flag of the
same name applies.

The setting var.NAME defines the environment variable NAME for jobs.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(configList(), configGet(), configSet(), configUnset())
	return cmd
}

func addScopeFlag(cmd *cobra.Command, repo *string) {
	cmd.Flags().StringVar(repo, "repo", "",
		"use the settings of this `repository`, or of a group such as acme/** (default: the cluster)")
}

// completeSettings completes the names of settings.
func completeSettings(*cobra.Command, []string, string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
	for _, d := range settings.Catalog() {
		names = append(names, cobra.CompletionWithDesc(d.Name, d.Summary))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func settingScope(repo string) string {
	if repo == "" {
		return "the cluster"
	}
	return repo
}

func configList() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the effective settings and variables, and the source of each",
		Example: `narwhal config list
narwhal config list --repo acme/api`,
		Args: cobra.NoArgs,
	}
	addScopeFlag(cmd, &repo)
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		list, err := r.client.Settings(ctx, repo)
		if err != nil {
			return err
		}
		return r.print(list, func(w io.Writer) {
			terminal.Row(w, "NAME", "VALUE", "SOURCE")
			for _, s := range list.Settings {
				source := settingSource(s)
				if n := len(s.Overrides); n > 3 {
					source += fmt.Sprintf("; overridden by %s and %d more", strings.Join(s.Overrides[:2], ", "), n-2)
				} else if n > 0 {
					source += "; overridden by " + strings.Join(s.Overrides, ", ")
				}
				terminal.Row(w, s.Name, settingSummary(s), source)
			}
		})
	}))
}

// settingSummary returns a setting's value as one line.
func settingSummary(s api.Setting) string {
	switch {
	case !s.HasValue:
		return "(not set)"
	case s.Secret:
		return "(secret)"
	case s.Name == settings.CABundle:
		return "(" + display.Count(strings.Count(s.Value, "-----BEGIN"), "certificate") + ")"
	case strings.Contains(s.Value, "\n"):
		return "(" + display.Count(strings.Count(s.Value, "\n")+1, "line") + ")"
	case s.Value == "":
		return "(empty)"
	}
	return s.Value
}

func settingSource(s api.Setting) string {
	switch s.Source {
	case api.SourceGroup:
		return "group " + s.From
	case api.SourceFlag:
		return "node flag"
	}
	return s.Source
}

func configGet() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Print the effective value of a setting",
		Long: `Print the effective value of a setting or variable. The value of a secret
setting is never printed. The exit status is 1 if the setting has no value.`,
		Example: `narwhal config get default-image --repo acme/api`,
		Args:    cobra.ExactArgs(1),
	}
	addScopeFlag(cmd, &repo)
	r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		s, err := r.client.Setting(ctx, repo, args[0])
		switch {
		case err != nil:
			return err
		case r.machineReadable():
			return r.print(s, nil)
		case !s.HasValue:
			return fmt.Errorf("%s is not set for %s", s.Name, settingScope(repo))
		case s.Secret:
			r.infof("%s is set (source: %s); secret values are not shown", s.Name, settingSource(s))
			return nil
		}
		for line := range strings.SplitSeq(strings.TrimSuffix(s.Value, "\n"), "\n") {
			fmt.Fprintln(cmd.OutOrStdout(), terminal.Plain(line))
		}
		return nil
	}))
	cmd.ValidArgsFunction = completeSettings
	return cmd
}

func configSet() *cobra.Command {
	var r remote
	var v valueFlags
	var add bool
	cmd := &cobra.Command{
		Use:   "set NAME [VALUE...]",
		Short: "Change a setting or variable",
		Long: `Change a setting or variable. A list takes several values, or one with commas.

Without VALUE, the value is read from standard input or --file. A secret or a
value with several lines must be given that way, so that it does not appear in
the process list. Variables are not secret; use "narwhal secret" for secrets.`,
		Example: `narwhal config set allow-protocol https ssh
narwhal config set build-forks true --repo acme/docs
narwhal config set webhook-secret --repo acme/api < secret
narwhal config set var.GOPROXY https://proxy.example.com --repo 'acme/**'
narwhal config set runs-on 'gpu label.gpu=true' --add --repo acme/api
narwhal config set ca-bundle --file company-ca.pem
narwhal config set -- var.GOFLAGS -mod=vendor`,
		Args: cobra.MinimumNArgs(1),
	}
	addScopeFlag(cmd, &v.repo)
	cmd.Flags().StringVar(&v.file, "file", "", "read the value from this `file`")
	cmd.Flags().BoolVar(&add, "add", false, "keep the present entries of a list, or the rules of runs-on; a new rule comes first")
	r.command(cmd, func(ctx context.Context, args []string) error {
		// The server's definition rejects an unknown name before the user types a value.
		s, err := r.client.Setting(ctx, v.repo, args[0])
		if err != nil {
			return err
		}
		value, err := settingValue(cmd, &v, s, args[1:])
		if err == nil && add {
			value, err = addedValue(s, value)
		}
		if err != nil {
			return err
		}
		if err := r.client.SetSetting(ctx, v.repo, s.Name, value); err != nil {
			return err
		}
		r.infof("set %s for %s", s.Name, settingScope(v.repo))
		return nil
	})
	cmd.ValidArgsFunction = completeSettings
	return cmd
}

// settingValue returns the new value of a setting from the arguments, a file or standard input.
func settingValue(cmd *cobra.Command, v *valueFlags, s api.Setting, args []string) (string, error) {
	value := strings.Join(args, ",")
	switch {
	case len(args) == 0 && s.Kind == string(settings.KindFile):
		text, err := v.decode(cmd)
		return strings.ReplaceAll(text, "\r\n", "\n"), err
	case len(args) == 0:
		return v.readToken(cmd)
	case v.file != "":
		return "", exit.Misuse("give either a value or --file, not both")
	case s.Secret:
		return "", exit.Misuse("%s is secret, and an argument is visible in the process list; "+
			"pass it on standard input or with --file", s.Name)
	case s.Name == settings.CABundle || strings.Contains(value, "\n"):
		return "", exit.Misuse("pass the value of %s on standard input or with --file", s.Name)
	case len(args) > 1 && s.Kind != string(settings.KindList):
		return "", exit.Misuse("%s takes one value; quote it if it contains spaces", s.Name)
	}
	return value, nil
}

// addedValue returns the value of a setting with more entries or rules.
func addedValue(s api.Setting, added string) (string, error) {
	switch {
	case s.Name == settings.RunsOn && !s.Own: // the rules of wider scopes apply anyway
		return added, nil
	case s.Name == settings.RunsOn:
		return joinUnique("\n", added, s.Value), nil
	case s.Kind == string(settings.KindList) && !s.Secret:
		return joinUnique(",", s.Value, added), nil
	}
	return "", exit.Misuse("%s has only one value; remove --add", s.Name)
}

// joinUnique joins two lists with the same separator, and omits empty and repeated entries.
func joinUnique(separator, first, second string) string {
	var entries []string
	for entry := range strings.SplitSeq(first+separator+second, separator) {
		entry = strings.TrimSpace(entry)
		if entry != "" && !slices.Contains(entries, entry) {
			entries = append(entries, entry)
		}
	}
	return strings.Join(entries, separator)
}

func configUnset() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "unset NAME...",
		Short: "Remove settings or variables",
		Long: `Remove settings or variables. The value of the group, the cluster or the node's
flag applies again.`,
		Example: `narwhal config unset default-image --repo acme/api`,
		Args:    cobra.MinimumNArgs(1),
	}
	addScopeFlag(cmd, &repo)
	r.command(cmd, func(ctx context.Context, names []string) error {
		var messages []string
		for _, name := range names {
			s, err := r.client.Setting(ctx, repo, name)
			switch {
			case err != nil:
				return err
			case s.Own:
				messages = append(messages, fmt.Sprintf("unset %s for %s", name, settingScope(repo)))
			default:
				messages = append(messages, fmt.Sprintf("%s was not set for %s (source: %s)",
					name, settingScope(repo), settingSource(s)))
			}
		}
		if err := r.client.ChangeSettings(ctx, repo, api.SettingChanges{Unset: names}); err != nil {
			return err
		}
		for _, message := range messages {
			r.infof("%s", message)
		}
		return nil
	})
	cmd.ValidArgsFunction = completeSettings
	return cmd
}
