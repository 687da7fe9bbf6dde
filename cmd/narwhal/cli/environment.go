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
	"github.com/codepr/narwhal/fsm"
)

func environmentCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "environment",
		Short: "Manage deployment environments",
		Long: `Manage the environments that jobs deploy to. A job selects one with
"environment: NAME". The environment has its own secrets, and decides which
builds may deploy and which users must approve.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(environmentSet(), environmentList(), environmentRemove())
	return cmd
}

func environmentSet() *cobra.Command {
	var r remote
	var repo string
	var limits restrictionFlags
	var approvers []string
	var noApproval bool
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create an environment or change its rules",
		Long: `Create an environment or change its rules. A flag that you omit keeps its
setting. A new environment allows only protected refs, needs no approval, and
deploys an older commit than its current one only with --rollback.

` + refsHelp,
		Example: `narwhal environment set production --repo acme/api --refs 'main,v*'
narwhal environment set production --repo acme/api --approvers github:alice
narwhal environment set preview --repo acme/api --unrestricted`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&repo, "repo", "", "the environment's `repository` (required)")
	limits.register(cmd)
	cmd.Flags().StringSliceVar(&approvers, "approvers", nil, "require an approval by one of these people (github:alice), "+
		"groups (group:okta:deployers), teams (team:github:acme/ops) or tokens; repeatable")
	cmd.Flags().BoolVar(&noApproval, "no-approval", false, "remove the approvers")
	requireRollback := optionalBoolFlag(cmd, "require-rollback",
		"refuse to deploy an older commit without --rollback; with =false, only warn")
	forbidSelfApproval := optionalBoolFlag(cmd, "forbid-self-approval",
		"forbid users to approve their own commits and builds; =false allows it")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		restriction, err := limits.change(cmd)
		switch {
		case err != nil:
			return err
		case repo == "":
			return errRepoRequired()
		case cmd.Flags().Changed("approvers") && (len(approvers) == 0 || noApproval):
			return exit.Misuse("give either a list with --approvers, or --no-approval")
		case noApproval:
			approvers = []string{}
		}
		env, err := r.client.SetEnvironment(ctx, repo, args[0], api.EnvironmentChange{
			RestrictionChange: restriction, Approvers: approvers,
			RequireRollback: requireRollback(), ForbidSelfApproval: forbidSelfApproval(),
		})
		if err != nil {
			return err
		}
		if env.Restriction != nil && slices.Contains(env.Restriction.Refs, fsm.ProtectedRefs) && len(env.ProtectedRefs) == 0 {
			r.infof("warning: %s has no protected refs yet; set them with `narwhal config set %s main --repo %s`",
				repo, fsm.ProtectedRefsSetting, repo)
		}
		if env.Restriction != nil {
			r.reportRemote(ctx, repo)
		}
		return r.print(env, func(w io.Writer) { showEnvironments(w, []api.Environment{env}) })
	}))
}

// optionalBoolFlag adds a flag, and returns a function that returns its value, or nil if it was not given.
func optionalBoolFlag(cmd *cobra.Command, name, usage string) func() *bool {
	value := cmd.Flags().Bool(name, false, usage)
	return func() *bool {
		if !cmd.Flags().Changed(name) {
			return nil
		}
		return value
	}
}

func errRepoRequired() error {
	return exit.Misuse("--repo is required: an environment belongs to one repository")
}

func environmentList() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List environments, their rules and the deployed commits",
		Args:  cobra.NoArgs,
	}
	cmd.Flags().StringVar(&repo, "repo", "", "filter by `repository`")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Environments(ctx, repo)
		if err != nil {
			return err
		}
		return r.print(struct {
			Environments []api.Environment `json:"environments"`
		}{all}, func(w io.Writer) { showEnvironments(w, all) })
	}))
}

func showEnvironments(w io.Writer, all []api.Environment) {
	terminal.Row(w, "REPO", "NAME", "ALLOWED", "APPROVERS", "DEPLOYED", "BY", "AGE", "OLDER COMMITS")
	for _, env := range all {
		var deployed, by, age string
		if d := env.Current; d != nil {
			deployed, by, age = fmt.Sprintf("%.10s (job %s)", d.SHA, d.Job), d.Trigger(), terminal.Age(d.EndedAt)
		}
		if d := env.Latest; d != nil && d.Status != fsm.Passed {
			deployed = strings.TrimPrefix(fmt.Sprintf("%s; job %s %s", deployed, d.Job, d.Status), "; ")
		}
		approvers, older := strings.Join(env.Approvers, ", "), "warn"
		if env.ForbidSelfApproval {
			approvers = strings.TrimSpace(approvers + " (no self-approval)")
		}
		if env.RequireRollback {
			older = "need --rollback"
		}
		terminal.Row(w, env.Repo, env.Name, env.Allowed(), approvers, deployed, by, age, older)

		if len(env.Jobs) > 1 {
			for _, d := range env.Jobs {
				sha := d.SHA
				if d.SourceRepo != "" && d.SourceRepo != d.Repo { // a trigger
					sha = d.SourceSHA
				}

				commit := fmt.Sprintf("%s: %.10s (job %s)", d.JobName, sha, d.Job)
				terminal.Row(w, env.Repo, env.Name, "", "", commit, d.Trigger(), terminal.Age(d.EndedAt), "")
			}
		}
	}
}

func environmentRemove() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Delete an environment with its secrets and deployments",
		Args:  cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&repo, "repo", "", "the environment's `repository` (required)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if repo == "" {
			return errRepoRequired()
		}
		return r.client.RemoveEnvironment(ctx, repo, args[0])
	})
}

func deploymentsCommand() *cobra.Command {
	var r remote
	var repo, environment string
	var limit int
	cmd := &cobra.Command{
		Use:     "deployments",
		Short:   "List deployments, newest first",
		Example: `narwhal deployments --repo acme/api --environment production`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().StringVar(&repo, "repo", "", "filter by `repository`")
	cmd.Flags().StringVar(&environment, "environment", "", "filter by the `name` of the environment")
	cmd.Flags().IntVarP(&limit, "limit", "n", 20, "maximum number of deployments to list, 1 to 200")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		if err := checkFilter("", nil, limit); err != nil {
			return err
		}
		all, err := r.client.Deployments(ctx, repo, environment, limit)
		if err != nil {
			return err
		}
		return r.print(struct {
			Deployments []api.Deployment `json:"deployments"`
		}{all}, func(w io.Writer) {
			terminal.Row(w, "JOB", "REPO", "ENVIRONMENT", "STATUS", "COMMIT", "REF", "BY", "APPROVED BY", "AGE", "NOTE")
			for _, d := range all {
				ref := d.Ref
				if !d.Verified {
					ref += " (unverified)"
				}
				terminal.Row(w, d.Job, d.Repo, d.Environment, terminal.Marked(d.Status, string(d.Status)),
					fmt.Sprintf("%.10s", d.SHA), ref, d.Trigger(), d.ApprovedBy, terminal.Age(d.StartedAt), deploymentNote(&d))
			}
		})
	}))
}

// deploymentNote joins the rollback, the run, the comment and the warning of a deployment.
func deploymentNote(d *api.Deployment) string {
	notes := []string{"", "", d.Comment, d.Warning}
	if d.SourceSHA != "" && d.SourceRepo == d.Repo {
		notes[1] = fmt.Sprintf("after the run of %.10s", d.SourceSHA)
	}
	if d.RollbackFrom != "" {
		notes[0] = fmt.Sprintf("rollback from %.10s by %s", d.RollbackFrom, d.RollbackBy)
	}
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}
