package cli

import (
	"cmp"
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
)

func repoAdd() *cobra.Command {
	var r remote
	var flags repoFlags
	var name string
	cmd := &cobra.Command{
		Use:   "add URL",
		Short: "Add a repository",
		Long: `Add a git repository, and read its default branch from the remote. Its name is
the path in the URL. Its builds are always fetched from this URL.

If its forge is connected, the command registers a webhook with a new secret,
and nodes clone with the forge's credentials. The path alone is then enough.

Builds start from a forge's webhook, from polling, or with "narwhal start".
If the repository has GitHub Actions workflows and no pipeline file, the command
offers to run them; --workflows does so without asking.

It then prints the checklist of "narwhal doctor --repo". On a terminal, the
first poll waits for your answers.`,
		Example: `narwhal repo add acme/api
narwhal repo add https://github.com/acme/api.git --generate-webhook-secret
narwhal repo add git@git.example.com:acme/api.git --deploy-key --poll 30s
echo "ci:$TOKEN" | narwhal repo add https://gitlab.com/acme/backend/api.git --credentials-file -`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&name, "name", "", "`name` of the repository (default: the path in the URL)")
	flags.register(cmd)
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		options, _, err := flags.read(cmd)
		if err != nil {
			return err
		}

		setup := r.newRepoSetup(cmd)
		request := api.NewRepo{CloneURL: args[0], Name: name, RepoOptions: setup.holdFirstPoll(options)}
		result, err := r.client.AddRepo(ctx, request)
		if err != nil {
			return err
		}
		r.infof("added repository %s", result.Repo.Name)
		err = cmp.Or(r.printRepoResult(result, options), setup.finish(ctx, &result))
		r.explainFirstBuild(result, setup.hasFailures)
		return cmp.Or(err, webhookFailure(result, options))
	}))
}

func repoSet() *cobra.Command {
	var r remote
	var flags repoFlags
	var change api.RepoChange
	cmd := &cobra.Command{
		Use:   "set REPO",
		Short: "Change a repository's URL or settings",
		Long: `Change a repository's clone URL or settings. Other settings stay as they are.

Without flags, the command checks that the remote can be read, and reads its
default branch again.`,
		Example: `narwhal repo set acme/api --pipeline-path ci/narwhal.yml --var GOFLAGS=-mod=vendor
narwhal repo set acme/api --enabled=false
narwhal repo set acme/api --unset poll --unset clone-credentials`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&change.CloneURL, "clone-url", "", "fetch builds from this `URL`")
	cmd.Flags().StringArrayVar(&change.Unset, "unset", nil, "unset the setting with this `name`, such as poll or var.NAME; repeatable")
	flags.register(cmd)
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		options, unset, err := flags.read(cmd)
		if err != nil {
			return err
		}
		change.RepoOptions, change.Unset = options, slices.Concat(change.Unset, unset)
		result, err := r.client.ChangeRepo(ctx, args[0], change)
		if err != nil {
			return err
		}
		if err := r.printRepoResult(result, options); err != nil {
			return err
		}
		if err := webhookFailure(result, options); err != nil {
			return err
		}
		onlyCheck := change.CloneURL == "" && len(change.Unset)+len(options.Settings) == 0 &&
			!options.GenerateDeployKey && !options.GenerateWebhookSecret && options.RegisterWebhook == nil
		if onlyCheck && result.RemoteError != "" {
			return fmt.Errorf("the remote of %s cannot be read", result.Repo.Name)
		}
		return nil
	}))
}

func repoRename() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "rename REPO NEW-NAME",
		Short: "Rename a repository",
		Long: `Rename a repository. Its builds, secrets, settings, schedules, caches and all
access that was granted by its name move to the new name. Its clone URL stays
the same.

A rename at the forge usually needs no command: the next webhook reports it.`,
		Example: `narwhal repo rename acme/api acme/backend`,
		Args:    cobra.ExactArgs(2),
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		result, err := r.client.RenameRepo(ctx, args[0], args[1])
		if err != nil {
			return err
		}
		r.infof("renamed %s to %s", args[0], result.Repo.Name)
		return r.printRepoResult(result, api.RepoOptions{})
	}))
}

func repoClear() *cobra.Command {
	var r remote
	var what api.RepoClear
	cmd := &cobra.Command{
		Use:   "clear REPO",
		Short: "Delete a repository's caches and reusable results",
		Long: `Delete the caches and the reusable results of all refs of a repository, so that
its next jobs run from the start. A job that is still running can store new
ones. Builds, logs and artifacts are kept.`,
		Example: `narwhal repo clear acme/api
narwhal repo clear acme/api --results`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&what.Caches, "caches", false, "delete only the caches")
	cmd.Flags().BoolVar(&what.Results, "results", false, `delete only the results of jobs with "reuse"`)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		cleared := "caches and reusable results"
		switch {
		case what.Caches == what.Results:
			what = api.RepoClear{Caches: true, Results: true}
		case what.Caches:
			cleared = "caches"
		default:
			cleared = "reusable results"
		}
		if err := r.client.ClearRepo(ctx, args[0], what); err != nil {
			return err
		}
		r.infof("cleared the %s of %s", cleared, args[0])
		return nil
	})
}

func repoRemove() *cobra.Command {
	var r remote
	var yes bool
	cmd := &cobra.Command{
		Use:   "rm REPO",
		Short: "Remove a repository with its builds, secrets and settings",
		Long: `Remove a repository. This deletes its builds, logs, artifacts, caches,
schedules, secrets and settings, and the webhook that "narwhal repo add"
registered. It cannot be undone, and fails while one of its jobs runs.
Access that was granted by its name does not pass to a later repository.

A webhook that is signed with the cluster's secret creates the repository again.
To keep the history and stop new builds, use "narwhal repo set --enabled=false".`,
		Example: `narwhal repo rm acme/api --yes`,
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the deletion")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if !yes {
			repo, err := r.client.Repo(ctx, args[0])
			if err != nil {
				return err
			}
			return exit.Misuse("this deletes %s with its %s, secrets and settings; add --yes to confirm",
				repo.Name, display.Count(repo.Builds, "build"))
		}
		warning, err := r.client.RemoveRepoWithWarning(ctx, args[0])
		if err == nil {
			r.infof("removed repository %s", args[0])
		}
		if warning != "" {
			r.infof("warning: %s", warning)
		}
		return err
	})
}

// webhookFailure returns an error if the user asked for --webhook and the forge did not comply.
func webhookFailure(result api.RepoResult, options api.RepoOptions) error {
	if options.RegisterWebhook == nil || result.ForgeError == "" {
		return nil
	}
	return fmt.Errorf("the webhook of %s was not changed", result.Repo.Name)
}

// printRepoResult prints a repository after a change, and tells the user what remains to be done at the remote.
func (r *remote) printRepoResult(result api.RepoResult, options api.RepoOptions) error {
	repo := result.Repo
	err := r.print(result, func(w io.Writer) {
		showRepoRecord(w, repo)
		if result.WebhookSecret != "" {
			terminal.Row(w, "webhook secret", result.WebhookSecret)
		}
	})
	if result.WebhookSecret != "" {
		r.infof("copy the webhook secret now; it is not shown again")
	}
	for _, warning := range []string{result.Warning, result.ForgeError} {
		if warning != "" {
			r.infof("warning: %s", warning)
		}
	}
	if result.ForgeError != "" && !strings.Contains(result.ForgeError, "`narwhal repo set") { // unless it has its own advice
		r.infof("next: correct that, then run `narwhal repo set %s --webhook=%t`", repo.Name,
			options.RegisterWebhook == nil || *options.RegisterWebhook)
	}
	switch {
	case result.RemoteError == "":
	case options.GenerateDeployKey:
		r.infof("the remote cannot be read yet: %s", strings.Split(result.RemoteError, " (check the URL")[0])
		r.infof("next: add the deploy key to the repository at %s with read access, then run `narwhal repo set %s` "+
			"to test it and read the default branch", repo.Host, repo.Name)
	default:
		r.infof("warning: cannot read the remote: %s", result.RemoteError)
		r.infof("next: correct that, then run `narwhal repo set %s` to test it and read the default branch", repo.Name)
	}
	return err
}

// explainFirstBuild tells the user how the builds of a new repository start.
func (r *remote) explainFirstBuild(result api.RepoResult, hasFailures bool) {
	repo, step := result.Repo, "next"
	if hasFailures {
		r.infof("next: correct the failures in the checklist")
		step = "then"
	}
	if result.RemoteError != "" || result.ForgeError != "" { // printRepoResult has printed the next step
		step = "then"
	}
	if repo.Disabled {
		r.infof("%s: enable builds with `narwhal repo set %s --enabled`", step, repo.Name)
		return
	}
	if repo.Poll != "" {
		r.infof("%s: the first poll builds the default branch; see `narwhal builds --repo %s`", step, repo.Name)
		return
	}
	if repo.RegisteredWebhook != "" {
		r.infof("%s: push a commit or open a pull request, or build the default branch with `narwhal start %s`",
			step, repo.Name)
		return
	}
	r.infof("%s: build the default branch with `narwhal start %s`", step, repo.Name)
	r.infof("to build every push, poll the remote with `narwhal repo set %s --poll 30s`", repo.Name)
	if repo.Host == "" {
		return
	}
	secret := "the repository's webhook secret"
	if !repo.HasWebhookSecret {
		secret = fmt.Sprintf("the cluster's secret, or one from `narwhal repo set %s --generate-webhook-secret`", repo.Name)
	}
	r.infof("or add a webhook at the forge, with %s:", secret)
	for _, hook := range repo.Webhooks {
		if repo.Forge == "" || strings.EqualFold(hook.Forge, repo.Forge) {
			r.infof("  %s: %s", hook.Forge, hook.URL)
		}
	}
}

// showRepoRecord prints the properties of a repository that are set. The rows have no heading, so they are never
// truncated and can be copied.
func showRepoRecord(w io.Writer, r api.Repo) {
	row := func(name, value string, isSet bool) {
		if isSet && value != "" {
			terminal.Row(w, name, value)
		}
	}
	row("clone URL", r.CloneURL, true)
	row("default branch", r.DefaultBranch, true)
	row("default branch", "unknown", r.DefaultBranch == "" && r.CloneURL != "")
	row("pipeline path", r.PipelinePath, true)
	row("workflows", "on", r.Workflows)
	row("enabled", "no", r.Disabled)
	row("poll", "every "+r.Poll, r.Poll != "")
	row("poll error", fmt.Sprintf("for %s: %s", terminal.Age(r.PollFailedAt), r.PollError), r.PollError != "")
	row("credentials", "set", r.HasCredentials)
	row("credentials", "those of the forge "+r.ConnectedForge, r.ForgeCredentials)
	row("webhook", r.RegisteredWebhook, true)
	row("deploy key", r.DeployKey, true)
	row("added by", r.AddedBy, true)
}
