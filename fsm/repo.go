package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// RepoID identifies a repository. It stays the same when the repository is renamed, and is never reused.
type RepoID uint64

// Repo is a repository that the cluster builds. It is created by a user or by its first build, and outlasts its
// builds. Its policy is in the settings with its name.
type Repo struct {
	ID       RepoID `json:"id"`
	Name     string `json:"name"`                // such as "acme/api"
	CloneURL string `json:"clone_url,omitempty"` // empty if it has only had builds from `narwhal push`
	Forge    string `json:"forge,omitempty"`     // kind of forge, such as "github", if known
	ForgeID  string `json:"forge_id,omitempty"`  // the forge's ID of the repository, from its API or a webhook
	// DefaultBranch is the default branch according to the remote or its latest webhook. A setting can override it;
	// use State.DefaultBranch.
	DefaultBranch string `json:"default_branch,omitempty"`
	// ProtectedBranch is the default branch of an added repository according to git. Webhooks do not change it.
	ProtectedBranch string `json:"protected_branch,omitempty"`
	// IsFork and Private are the latest RepoFacts of these names.
	IsFork  string `json:"fork,omitempty"`
	Private string `json:"private,omitempty"`
	// Environments is ordered by name.
	Environments []*Environment `json:"environments,omitempty"`
	// AddedBy is the user who added the repository or set its URL or name. If it is not empty, all builds use CloneURL.
	AddedBy   string    `json:"added_by,omitempty"`
	CreatedAt time.Time `json:"created_at"`
	// FormerNames are its earlier names, oldest first. Another repository may have one of them now.
	FormerNames []string `json:"former_names,omitempty"`
	// Link is set if the repository is cloned with the credentials of its connected forge.
	Link *ForgeLink `json:"link,omitempty"`
	// AwaitsWebhook is true if no verified webhook has arrived since Link was created or its WebhookURL was replaced.
	AwaitsWebhook bool `json:"awaits_webhook,omitempty"`
	// Replaced is true if the forge has reported another ID than ForgeID for CloneURL. The repository then starts no
	// builds until an admin sets its URL. It is not set while a connected forge confirms the ID; see repo_identity_apply.go.
	Replaced bool `json:"replaced,omitempty"`
	// IdentifiedAt is when CloneURL or ForgeID was last set. The ID in an older webhook is out of date.
	IdentifiedAt time.Time `json:"identified_at,omitzero"`

	// SkipsUnsupported is true if the jobs and steps that need Windows, macOS or a service of GitHub are not run here
	// by default. In a repository from before state version 12, they are errors unless a rule skips them, and the setting
	// install-tools is off by default.
	SkipsUnsupported bool `json:"skips_unsupported,omitempty"`

	// RunNumbers has the number of each workflow's latest run.
	RunNumbers jobspec.Counters `json:"run_numbers,omitzero"`

	// Durations holds the test durations of its parallel jobs, the most recently updated first.
	Durations []*DurationRecord `json:"durations,omitempty"`
	// Usage holds the needs of its jobs with automatic resources, the most recently updated first.
	Usage []*UsageRecord `json:"usage,omitempty"`

	// Subscribed is nil until a file of the default branch asks for an activity.
	Subscribed *subscribed `json:"subscribed,omitempty"`

	// PullRequests is nil until catch-up has listed the open pull requests.
	PullRequests *PullRequestHeads `json:"pull_requests,omitempty"`

	// PollError is why the last poll or catch-up failed or left refs unbuilt, and PollFailedAt is when that began.
	PollError    string    `json:"poll_error,omitempty"`
	PollFailedAt time.Time `json:"poll_failed_at,omitzero"`

	// Resealed holds the values of a rename that takes several commands, until its last command.
	Resealed []ResealedValue `json:"resealed,omitempty"`
}

// The settings that this package reads. Package internal/settings defines them.
const (
	settingEnabled          = "enabled"
	settingDefaultBranch    = "default-branch"
	settingPipelinePath     = "pipeline-path"
	settingPoll             = "poll"
	settingCloneCredentials = "clone-credentials"
	settingDeployKey        = "deploy-key"
	settingHostKeys         = "ssh-host-keys"
)

// Host returns the host name in the clone URL, in lower case and without a port. It is empty for a local directory.
func (r *Repo) Host() string { return hostname(r.CloneURL) }

// Path returns the path in the clone URL, without surrounding slashes and ".git".
func (r *Repo) Path() string {
	u, err := url.Parse(r.CloneURL)
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git")
}

func hostname(cloneURL string) string {
	u, err := url.Parse(cloneURL)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname())
}

// Repo looks up a repository.
func (s *State) Repo(name string) (*Repo, bool) { return s.repos.Get(nameKey(name)) }

// CanonicalRepo returns the name of the repository that name refers to: the repository with that name, or else one
// whose name differs only in letter case or a ".git" suffix. If there is none, it returns name.
func (s *State) CanonicalRepo(name string) string {
	if _, ok := s.Repo(name); ok {
		return name
	}
	for r := range s.Repos() {
		if sameRepoName(r.Name, name) {
			return r.Name
		}
	}
	return name
}

// sameRepoName reports whether a forge would take two names for the same repository.
func sameRepoName(a, b string) bool {
	plain := func(name string) string { return strings.TrimSuffix(strings.ToLower(name), ".git") }
	return strings.EqualFold(plain(a), plain(b))
}

// Repos yields all repositories, ordered by name.
func (s *State) Repos() iter.Seq[*Repo] { return values(s.repos) }

// RenamedRepo returns the repository that had a name before it was renamed. ok is false if the name is in use.
func (s *State) RenamedRepo(formerName string) (r *Repo, ok bool) {
	if _, inUse := s.Repo(formerName); inUse {
		return nil, false
	}
	for r := range s.Repos() {
		if slices.Contains(r.FormerNames, formerName) {
			return r, true
		}
	}
	return nil, false
}

// DefaultBranch returns the name of a repository's default branch, or "" if it is unknown.
func (s *State) DefaultBranch(repo string) string { return s.policy().defaultBranch(repo) }

func (p policy) defaultBranch(repo string) string {
	if setting, ok := p.settings.Get(nameKey(repo, settingDefaultBranch)); ok {
		return setting.Value
	}
	if r, ok := p.repos.Get(nameKey(repo)); ok {
		return r.DefaultBranch
	}
	return ""
}

// DefaultRef returns the ref of a repository's default branch. If that branch is unknown, it returns master if
// master is known and main is not, and main otherwise.
func (s *State) DefaultRef(repo string) string { return defaultRef(s.policy(), s.heads.Root(), repo) }

func defaultRef(p policy, heads *radix.Node[*Head], repo string) string {
	_, hasMain := heads.Get(nameKey(repo, "refs/heads/main"))
	_, hasMaster := heads.Get(nameKey(repo, "refs/heads/master"))
	guess := "main"
	if hasMaster && !hasMain {
		guess = "master"
	}
	return "refs/heads/" + cmp.Or(p.defaultBranch(repo), guess)
}

// RepoEnabled reports whether a repository may start builds.
func (s *State) RepoEnabled(repo string) bool { return s.CheckRepoEnabled(repo) == nil }

// CheckRepoEnabled returns an error that wraps ErrRepoDisabled, and says what to do, if a repository may not start builds.
func (s *State) CheckRepoEnabled(repo string) error { return s.policy().checkRepoEnabled(repo) }

func (tx *txn) repoEnabled(repo string) bool { return tx.policy().checkRepoEnabled(repo) == nil }

func (p policy) checkRepoEnabled(repo string) error {
	if r, ok := p.repos.Get(nameKey(repo)); ok && r.Replaced {
		return fmt.Errorf("%w, because its URL now leads to another repository; run `narwhal repo set %s --clone-url URL` "+
			"with the new URL, or with the same URL to give that repository the secrets", ErrRepoDisabled, repo)
	}
	if !enabled(p.settings.Get(nameKey(repo, settingEnabled))) {
		return fmt.Errorf("%w; enable it with `narwhal repo set %s --enabled`", ErrRepoDisabled, repo)
	}
	return nil
}

func enabled(s *Setting, isSet bool) bool { return !isSet || s.Value != "false" }

// CloneAccess holds a repository's own credentials. The encrypted values are sealed for Repo and the SealedSetting
// name of their setting.
type CloneAccess struct {
	Repo        string `json:"repo"`
	Credentials []byte `json:"credentials,omitempty"` // encrypted USER:TOKEN
	DeployKey   []byte `json:"deploy_key,omitempty"`  // encrypted private key
	HostKeys    string `json:"host_keys,omitempty"`   // in the format of known_hosts
	// Forge applies if Credentials is empty. It can read other repositories too, so it is never used for submodules.
	Forge     *ForgeCredentials `json:"forge,omitempty"`
	ForgePath string            `json:"forge_path,omitempty"` // the repository's path on that forge
	// NoSubmodules is true if the credentials must not be used for submodules, because a fork's author chooses their URLs.
	NoSubmodules bool `json:"no_submodules,omitempty"`
}

// CloneAccess returns the credentials for fetching a repository from a URL. It returns nil if the repository has
// none, or if the URL has another scheme, host or port than the recorded one. The credentials of a connected forge
// also require the recorded path.
func (s *State) CloneAccess(repo, cloneURL string) *CloneAccess {
	r, ok := s.Repo(repo)
	if !ok || cloneURL == "" || server(cloneURL) != server(r.CloneURL) {
		return nil
	}
	var access *CloneAccess
	if r.Link != nil && sameRemote(cloneURL, r.CloneURL) {
		access = s.ForgeAccess(repo, cloneURL)
	}
	for setting := range s.SettingsOf(repo) {
		access = access.With(repo, SettingValue{Name: setting.Name, Value: setting.Value, Sealed: setting.Sealed})
	}
	return access
}

// With returns a copy of a with the value of a setting, if that is one of the credentials. Otherwise it returns a,
// which may be nil.
func (a *CloneAccess) With(repo string, v SettingValue) *CloneAccess {
	next := CloneAccess{Repo: repo}
	if a != nil {
		next = *a
	}
	switch v.Name {
	case settingCloneCredentials:
		next.Credentials = v.Sealed
	case settingDeployKey:
		next.DeployKey = v.Sealed
	case settingHostKeys:
		next.HostKeys = v.Value
	default:
		return a
	}
	return &next
}

// server returns the scheme, host and port of a URL.
func server(cloneURL string) string {
	u, err := url.Parse(cloneURL)
	if err != nil {
		return cloneURL
	}
	return strings.ToLower(u.Scheme + "://" + u.Host)
}

// AddRepo creates a repository with its settings. A repository that a build has created gets the URL and the
// settings. It fails with ErrRepoExists if a user has already added the repository.
type AddRepo struct {
	Name          string         `json:"name"`
	CloneURL      string         `json:"clone_url"`
	Forge         string         `json:"forge,omitempty"`
	DefaultBranch string         `json:"default_branch,omitempty"` // as read from the remote
	Settings      []SettingValue `json:"settings,omitempty"`
	Link          *ForgeLink     `json:"link,omitempty" since:"8"`
	By            string         `json:"by"`
}

// ChangeRepo changes a repository's clone URL and settings. If the URL is on another server, the clone credentials
// are deleted, unless Set replaces them. Any other URL ends the link to the forge, unless Link replaces it. Any URL,
// also the same one, clears Repo.Replaced. It fails with ErrUnknownRepo.
type ChangeRepo struct {
	Name          string         `json:"name"`
	CloneURL      string         `json:"clone_url,omitempty"`      // empty if unchanged
	DefaultBranch string         `json:"default_branch,omitempty"` // as read from the remote; empty if unchanged
	Set           []SettingValue `json:"set,omitempty"`
	Unset         []string       `json:"unset,omitempty"`
	Link          *ForgeLink     `json:"link,omitempty" since:"8"` // nil if unchanged
	By            string         `json:"by"`
}

// ObserveRepo records the result of listing a repository's remote. It does nothing if the repository no longer exists
// or has another URL.
type ObserveRepo struct {
	Name          string `json:"name"`
	CloneURL      string `json:"clone_url"`
	DefaultBranch string `json:"default_branch,omitempty"` // empty if unknown
	PollError     string `json:"poll_error,omitempty"`     // empty after a success
	// Delivered makes the command report a verified webhook instead of a listing. It only clears Repo.AwaitsWebhook.
	Delivered bool `json:"delivered,omitempty" since:"11"`
	// ForgeID makes the command report the ID that the forge's API has for CloneURL, instead of a listing.
	ForgeID string `json:"forge_id,omitempty" since:"12"`
	// PullRequests makes the command report a listing of pull requests. It only sets Repo.PullRequests.
	PullRequests *PullRequestHeads `json:"pull_requests,omitempty" since:"12"`
}

// RenameRepo renames a repository, and moves its builds, secrets, settings, schedules, caches, heads and grants
// to the new name. It fails with ErrUnknownRepo or ErrRepoExists, or with ErrRepoChanged if an encrypted value of the
// repository has no replacement in Resealed.
type RenameRepo struct {
	From     string          `json:"from"`
	To       string          `json:"to"`
	CloneURL string          `json:"clone_url,omitempty"` // the new URL after a rename at the forge
	Resealed []ResealedValue `json:"resealed,omitempty"`
	// More is true if the command only stores Resealed for a later command, because one cannot hold all values.
	More bool   `json:"more,omitempty"`
	By   string `json:"by"`
}

// ResealedValue is a secret or a secret setting, encrypted for a repository's new name.
type ResealedValue struct {
	Replaces string `json:"replaces"` // from ResealKey
	Sealed   []byte `json:"sealed"`
}

// ResealKey identifies the replacement of an encrypted value in a rename to the given name.
func ResealKey(sealed []byte, to string) string { return digest(to, string(sealed)) }

// RemoveRepo deletes a repository with its builds, secrets, settings, schedules, caches and heads. It fails with
// ErrUnknownRepo, or with ErrRepoBusy if one of its jobs is on a node.
type RemoveRepo struct {
	Name string `json:"name"`
	By   string `json:"by"`
}

// ClearRepo deletes a repository's caches, its reusable results, or both. It fails with ErrUnknownRepo.
type ClearRepo struct {
	Name    string `json:"name"`
	Caches  bool   `json:"caches,omitempty"`
	Results bool   `json:"results,omitempty"`
	By      string `json:"by"`
}
