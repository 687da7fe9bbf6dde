package api

import (
	"context"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
	"github.com/codepr/narwhal/internal/settings"
)

// RepoRecord describes where a repository is and how it is built. It is empty until all nodes support repositories.
type RepoRecord struct {
	ID fsm.RepoID `json:"id,omitempty,string" doc:"The claim repository_id of its ID tokens; it survives a rename"`

	CloneURL      string    `json:"clone_url,omitempty" doc:"Git URL; absent if all builds came from narwhal push"`
	Host          string    `json:"host,omitempty" example:"github.com"`
	Forge         string    `json:"forge,omitempty" doc:"Kind of forge, if known: github, gitlab or gitea"`
	DefaultBranch string    `json:"default_branch,omitempty" doc:"The default-branch setting, or else the branch that the remote names; absent if unknown"`
	PipelinePath  string    `json:"pipeline_path,omitempty" doc:"Path of the pipeline file, if it is set"`
	Workflows     bool      `json:"workflows,omitempty" doc:"True if the repository runs its GitHub Actions workflows"`
	Disabled      bool      `json:"disabled,omitempty" doc:"True if the repository starts no builds"`
	AddedBy       string    `json:"added_by,omitempty" doc:"Who added the repository; absent if a build created it"`
	CreatedAt     time.Time `json:"created_at,omitzero"`

	Poll         string    `json:"poll,omitempty" doc:"Interval at which the remote is polled" example:"30s"`
	PollError    string    `json:"poll_error,omitempty" doc:"Why the last poll or catch-up failed, or could not build all refs; needs a token for the repository"`
	PollFailedAt time.Time `json:"poll_failed_at,omitzero" doc:"When the polls began to fail"`

	HasCredentials   bool   `json:"has_credentials,omitempty" doc:"True if the repository has clone credentials"`
	HasWebhookSecret bool   `json:"has_webhook_secret,omitempty" doc:"True if the repository has its own webhook secret"`
	DeployKey        string `json:"deploy_key,omitempty" doc:"Public half of the deploy key; only for a single repository"`

	ConnectedForge    string `json:"connected_forge,omitempty" doc:"Address of the connected forge that the repository is on; needs a token for the repository"`
	ForgeCredentials  bool   `json:"forge_credentials,omitempty" doc:"True if the repository is cloned with that forge's credentials"`
	RegisteredWebhook string `json:"registered_webhook,omitempty" doc:"URL of the webhook that the cluster has registered at the forge"`
	WebhookWarning    string `json:"webhook_warning,omitempty" doc:"Set if that webhook has never delivered, or if another repository has taken over the URL, with the probable cause and the fix"`

	ForgeTokenExpiresAt time.Time `json:"forge_token_expires_at,omitzero" doc:"When the token of the connected forge expires, if that is known"`
}

// repoRecord returns the record of a repository, without its deploy key. Poll errors can contain the output of git,
// so they are included only if the caller's own token covers the repository.
func repoRecord(ctx context.Context, name string) RepoRecord {
	s, caller := stateOf(ctx), callerOf(ctx)
	r, ok := s.Repo(name)
	if !ok {
		return RepoRecord{}
	}
	v := RepoRecord{
		ID: r.ID, CloneURL: r.CloneURL, Host: r.Host(), Forge: r.Forge, DefaultBranch: s.DefaultBranch(name),
		Workflows: s.RunsWorkflows(name), Disabled: !s.RepoEnabled(name), AddedBy: r.AddedBy, CreatedAt: r.CreatedAt,
	}
	for setting := range s.SettingsOf(name) {
		switch setting.Name {
		case settings.PipelinePath:
			v.PipelinePath = setting.Value
		case settings.Poll:
			v.Poll = setting.Value
		case settings.CloneCredentials:
			v.HasCredentials = true
		case settings.WebhookSecret:
			v.HasWebhookSecret = true
		}
	}
	if !caller.Authenticated() || !fsm.Covers(caller.Scope, name) {
		return v
	}
	if _, hasRemote := s.Remote(name); hasRemote || v.Poll != "" { // otherwise nothing would clear an old error
		v.PollError, v.PollFailedAt = r.PollError, r.PollFailedAt
	}
	v.addForge(s, r)
	if r.Replaced {
		v.WebhookWarning = s.CheckRepoEnabled(name).Error()
	}
	return v
}

// addForge sets the fields about the repository's connected forge, if it has one.
func (v *RepoRecord) addForge(s *fsm.State, r *fsm.Repo) {
	forge, _, ok := s.ConnectedForge(r.CloneURL)
	if !ok {
		return
	}
	v.ConnectedForge, v.ForgeTokenExpiresAt = forge.Short(), forge.Connection.TokenExpiresAt
	if r.Link != nil {
		v.ForgeCredentials = !v.HasCredentials && !strings.HasPrefix(r.CloneURL, "ssh:")
		v.RegisteredWebhook = r.Link.WebhookURL
	}
	if pulls := r.PullRequests; pulls != nil && v.RegisteredWebhook != "" && v.PollError == "" {
		v.PollError = pulls.Error
		v.PollFailedAt = pulls.FailedAt
	}
	if p, ok := health.Undelivered(s, r); ok {
		v.WebhookWarning = "the webhook has never delivered: " + p.String()
	}
}

// withRecords adds the records to repositories that have builds, and appends the caller's other repositories.
func withRecords(ctx context.Context, built []Repo) []Repo {
	s, listed := stateOf(ctx), make(map[string]bool, len(built))
	for i := range built {
		built[i].RepoRecord, listed[built[i].Name] = repoRecord(ctx, built[i].Name), true
	}
	for r := range s.Repos() {
		if !listed[r.Name] && callerOf(ctx).CanSee(r.Name) {
			built = append(built, Repo{Name: r.Name, Trend: Trend{}, RepoRecord: repoRecord(ctx, r.Name)})
		}
	}
	return built
}

// repoWithoutBuilds is RepoOf for a repository that has no builds.
func repoWithoutBuilds(ctx context.Context, name string) (Repo, *Problem) {
	if _, p := visibleRepo(ctx, name); p != nil {
		return Repo{}, p
	}
	return Repo{Name: name, Trend: Trend{}, RepoRecord: repoRecord(ctx, name)}, nil
}

// details returns a repository with its URLs and its deploy key.
func (h *repoHandler) details(ctx context.Context, name, requestOrigin string) (Repo, *Problem) {
	v, p := RepoOf(ctx, name)
	if p != nil {
		return v, p
	}
	base := h.address.forOrigin(requestOrigin)
	v.Webhooks, v.Badge = ForgeHookURLs(base), BadgeURL(base, v.Name)
	if key, ok := stateOf(ctx).Setting(name, settings.DeployKey); ok && h.opener != nil {
		// If the key cannot be decrypted, builds and polls report that.
		if private, err := h.opener.Open(key.Repo, fsm.SealedSetting(key.Name), key.Sealed); err == nil {
			v.DeployKey, _ = settings.PublicKey(private)
		}
	}
	return v, nil
}
