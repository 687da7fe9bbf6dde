package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/settings"
)

// RepoOptions holds the settings in a request to add or change a repository.
type RepoOptions struct {
	Settings map[string]string `json:"settings,omitempty" doc:"Settings by name, such as enabled, default-branch, pipeline-path, poll, clone-credentials, webhook-secret or var.NAME"`

	GenerateDeployKey     bool `json:"generate_deploy_key,omitempty" doc:"Create an SSH key for cloning, replacing any other. The repository's deploy_key is its public half"`
	GenerateWebhookSecret bool `json:"generate_webhook_secret,omitempty" doc:"Create a webhook secret, replacing any other. Only this response includes it"`

	RegisterWebhook *bool `json:"register_webhook,omitempty" doc:"Register the repository's webhook at its connected forge, or remove it if false. For a new repository, the default is true unless it is polled"`
}

// remoteTimeout limits the wait for a remote. It is shorter than a client's wait for the response.
const remoteTimeout = 8 * time.Second

// repoSettings validates and encrypts the settings of a request. secret is the generated webhook secret, if any.
func (h *repoChangeHandler) repoSettings(ctx context.Context, repo, cloneURL string, o RepoOptions, unset []string,
) (values []fsm.SettingValue, secret string, err error) {
	set := make(map[string]string)
	if o.GenerateDeployKey {
		if set[settings.DeployKey], err = repos.NewDeployKey(); err != nil {
			return nil, "", h.asProblem(err)
		}
	}
	if o.GenerateWebhookSecret {
		secret = repos.NewWebhookSecret()
		set[settings.WebhookSecret] = secret
	}
	for name, value := range o.Settings {
		if _, generated := set[name]; generated {
			return nil, "", invalidSetting(fmt.Errorf("%s: either set it or generate it", name))
		}
		set[name] = value
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if err := checkUsable(name, cloneURL); err != nil {
			return nil, "", invalidSetting(err)
		}
	}
	command, err := prepareSettings(ctx, h.sealer, repo, SettingChanges{Set: set, Unset: unset})
	if err != nil {
		return nil, "", err
	}
	return command.Set, secret, nil
}

// checkUsable returns an error if a setting would have no effect with a clone URL.
func checkUsable(name, cloneURL string) error {
	needsURL := []string{settings.Poll, settings.CloneCredentials, settings.DeployKey, settings.SSHHostKeys}
	switch scheme, _, _ := strings.Cut(cloneURL, ":"); {
	case cloneURL == "" && slices.Contains(needsURL, name):
		return fmt.Errorf("%s: the repository has no clone URL; set one with `narwhal repo add` or "+
			"`narwhal repo set --clone-url`", name)
	case name == settings.CloneCredentials && scheme != "https" && scheme != "http":
		return fmt.Errorf("%s: requires an HTTPS clone URL; for SSH, use a deploy key", name)
	case (name == settings.DeployKey || name == settings.SSHHostKeys) && scheme != "ssh":
		return fmt.Errorf("%s: requires an SSH clone URL, such as git@github.com:acme/api.git", name)
	}
	return nil
}

// affectsRemote reports whether a change can alter the result of reading the remote. A change of nothing is a request
// to read it again.
func affectsRemote(c *fsm.ChangeRepo) bool {
	names := slices.Clone(c.Unset)
	for _, v := range c.Set {
		names = append(names, v.Name)
	}
	remote := []string{settings.CloneCredentials, settings.DeployKey, settings.SSHHostKeys, settings.Poll}
	return c.CloneURL != "" || len(names) == 0 ||
		slices.ContainsFunc(names, func(name string) bool { return slices.Contains(remote, name) })
}

// readRemote asks the remote for its branches and tags, with the credentials that the repository will have after
// the change. If that fails, it returns the reason.
func (h *repoChangeHandler) readRemote(ctx context.Context, repo, cloneURL string, set []fsm.SettingValue,
	unset []string, link *fsm.ForgeLink,
) (refs RemoteRefs, failure string) {
	access := stateOf(ctx).CloneAccess(repo, cloneURL)
	if viaForge := stateOf(ctx).ForgeAccess(repo, cloneURL); link != nil && viaForge != nil {
		access = cmp.Or(access, viaForge)
		access.Forge, access.ForgePath = viaForge.Forge, viaForge.ForgePath
	}
	for _, name := range unset {
		access = access.With(repo, fsm.SettingValue{Name: name})
	}
	for _, v := range set {
		access = access.With(repo, v)
	}
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	refs, err := h.listRefs.list(ctx, HeadsRequest{CloneURL: cloneURL, Repo: repo, Access: access})
	switch {
	case ctx.Err() != nil && err != nil:
		return nil, fmt.Sprintf("%s did not respond within %s; check the URL, and that the nodes can reach it", cloneURL, remoteTimeout)
	case err != nil:
		return nil, err.Error()
	}
	return refs, ""
}
