package cli

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
)

// refsHelp explains --refs in the help of the commands that have it.
const refsHelp = `In --refs, a pattern that starts like a version (v*, v1.*, 2.*) matches tags,
and any other matches branches. Write refs/tags/NAME or refs/heads/NAME to
choose yourself. The word "protected" stands for the setting protected-refs,
which defaults to the default branch.`

// imagesHelp explains --images.
const imagesHelp = `With --images, only plugin steps with one of those images get the secret. An
image without a tag or digest stands for all its versions.`

// restrictionFlags change the restriction of a secret or an environment.
type restrictionFlags struct {
	refs, events []string
	unrestricted bool
}

func (f *restrictionFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.refs, "refs", nil, "allow only these branches and tags, such as 'main,v*'; repeatable")
	cmd.Flags().StringSliceVar(&f.events, "events", nil,
		"allow only these events, such as push, tag, pull_request, manual, schedule or release; repeatable")
	cmd.Flags().BoolVar(&f.unrestricted, "unrestricted", false,
		"remove the existing limits on refs and events, before --refs and --events apply")
}

// change returns the change that the flags ask for. An empty list is an error, because an unset shell variable must
// not remove a restriction.
func (f *restrictionFlags) change(cmd *cobra.Command) (change api.RestrictionChange, err error) {
	for _, name := range []string{"refs", "events", "images"} {
		if list, _ := cmd.Flags().GetStringSlice(name); cmd.Flags().Changed(name) && len(list) == 0 {
			return change, exit.Misuse("--%s is empty: give a list, or use --unrestricted", name)
		}
	}
	if f.unrestricted {
		change = api.RestrictionChange{Refs: []string{}, Events: []fsm.Event{}}
	}
	change.Refs = append(change.Refs, f.refs...)
	for _, event := range f.events {
		change.Events = append(change.Events, fsm.Event(strings.TrimSpace(event)))
	}
	if _, err := fsm.ParseRestriction(change.Refs, change.Events); err != nil {
		return change, exit.Misuse("--%w", err)
	}
	return change, nil
}

// secretFlags change the restriction of a secret.
type secretFlags struct {
	restrictionFlags
	images []string
}

func (f *secretFlags) register(cmd *cobra.Command) {
	f.restrictionFlags.register(cmd)
	cmd.Flags().StringSliceVar(&f.images, "images", nil,
		"allow only plugin steps with these images, such as plugins/s3:1.4; repeatable")
	cmd.Flags().Lookup("unrestricted").Usage = "remove the existing limits, before --refs, --events and --images apply"
}

func (f *secretFlags) change(cmd *cobra.Command) (api.RestrictionChange, error) {
	change, err := f.restrictionFlags.change(cmd)
	if err != nil {
		return change, err
	}
	if _, err := fsm.ParseImages(f.images); err != nil {
		return change, exit.Misuse("--%w", err)
	}
	if f.unrestricted {
		change.Images = []string{}
	}
	change.Images = append(change.Images, f.images...)
	return change, nil
}

// secretKey returns the key for the flags --repo and --environment.
func secretKey(cmd *cobra.Command, name string) (client.SecretKey, error) {
	key := client.SecretKey{Name: name}
	key.Repo, _ = cmd.Flags().GetString("repo")
	key.Environment, _ = cmd.Flags().GetString("environment")
	switch {
	case cmd.Flags().Changed("environment") && key.Environment == "":
		return key, exit.Misuse("--environment is empty: want a name such as production")
	case key.Environment != "" && key.Repo == "":
		return key, exit.Misuse("--environment requires --repo")
	}
	return key, nil
}

func addEnvironmentFlag(cmd *cobra.Command) {
	cmd.Flags().String("environment", "", "`name` of the environment that the secret belongs to; requires --repo")
}

func secretRestrict() *cobra.Command {
	var r remote
	var limits secretFlags
	cmd := &cobra.Command{
		Use:   "restrict NAME",
		Short: "Change which builds get a secret",
		Long: `Change which builds get a secret, and keep its value. A flag that you omit
keeps its setting.

` + refsHelp + "\n\n" + imagesHelp,
		Example: `narwhal secret restrict DEPLOY_TOKEN --repo acme/api --refs 'main,v*'
narwhal secret restrict DEPLOY_TOKEN --repo acme/api --unrestricted`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().String("repo", "", "change the secret of this `repository` (default: the one shared by all repositories)")
	addEnvironmentFlag(cmd)
	limits.register(cmd)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		key, keyErr := secretKey(cmd, args[0])
		change, err := limits.change(cmd)
		switch {
		case keyErr != nil:
			return keyErr
		case err != nil:
			return err
		case change.Refs == nil && change.Events == nil && change.Images == nil:
			return exit.Misuse("nothing to change: give --refs, --events, --images or --unrestricted")
		}
		if err := r.client.RestrictSecret(ctx, key, change); err != nil {
			return err
		}
		if !r.reportRestriction(ctx, key) {
			r.infof("secret %s has no restriction of its own", key.Name)
		}
		return nil
	})
}

// reportRestriction prints the stored restriction of a secret. It returns false if there is none. The change has
// already succeeded, so an error is only a warning.
func (r *remote) reportRestriction(ctx context.Context, key client.SecretKey) bool {
	all, err := r.client.Secrets(ctx, key.Repo)
	if err != nil {
		r.infof("warning: cannot show the secret's restriction: %v", err)
		return true
	}
	i := slices.IndexFunc(all, func(s api.Secret) bool {
		return key == client.SecretKey{Repo: s.Repo, Environment: s.Environment, Name: s.Name}
	})
	if i < 0 || all[i].Restriction == nil {
		return false
	}
	r.infof("secret %s is restricted to %s", key.Name, all[i].Restriction)
	if !(*fsm.Restriction)(all[i].Restriction).Restricts() { // a restriction to images needs no verified commit
		return true
	}
	if key.Repo == "" || fsm.IsGroup(key.Repo) {
		r.infof("only repositories from `narwhal repo add` can get a restricted secret")
	} else {
		r.reportRemote(ctx, key.Repo)
	}
	return true
}

// reportRemote prints the URL with which the commits of a repository are verified.
func (r *remote) reportRemote(ctx context.Context, name string) {
	repo, err := r.client.Repo(ctx, name)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Status == http.StatusNotFound || err == nil && repo.CloneURL == "" {
		r.infof("warning: the restriction refuses all builds until you add %s with `narwhal repo add`", name)
	} else if err == nil {
		r.infof("commits are verified with %s", repo.CloneURL)
	}
}
