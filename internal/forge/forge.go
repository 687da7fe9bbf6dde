// Package forge calls the APIs of GitHub, GitLab, Gitea and Forgejo through their own client libraries.
//
// Invariants:
//
//   - A credential is sent only to the API URL that it was configured with. Only Locate follows redirects, and
//     only within that API.
//   - Every error response is an *Error, whichever library made the request. Its message has no credential.
//   - The libraries neither retry nor wait for a rate limit. That is the caller's decision.
//
// Start reading at Client. transport.go has the part that all forges share.
package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Config holds a forge's address and credentials.
type Config struct {
	Kind fsm.TargetKind
	// APIURL is the base URL of the API, such as https://api.github.com or https://git.example.com/api/v1.
	APIURL string
	// Secret is an access token, or a GitHub App's private key in PEM format if AppID is set.
	Secret string
	AppID  int64
	// OAuth is true if Secret is an OAuth access token. GitLab expects those in another header.
	OAuth bool
	// Transport sends the requests. If it is nil, each request uses a connection of its own.
	Transport http.RoundTripper
}

// Client is the API of one forge, used with one credential. It is safe for concurrent use. A repository is named by
// its path on the forge, such as "acme/api". Lists are complete: the methods read all pages.
type Client interface {
	// User returns the user that the token belongs to, or the GitHub App.
	User(ctx context.Context) (User, error)
	// Organizations returns the user's organizations. For GitLab these are the full paths of groups and subgroups.
	// For a GitHub App they are the accounts that installed it.
	Organizations(ctx context.Context) ([]string, error)
	// Repositories returns the repositories that the user owns or is a member of, directly or through an
	// organization, each with the user's permission. Other public repositories are not included.
	Repositories(ctx context.Context) ([]Repository, error)
	// Repository returns one repository. Its Permission is not set.
	Repository(ctx context.Context, repo string) (Repository, error)
	// CheckAccess finds out whether the credential can clone, set statuses and manage webhooks. It changes nothing.
	CheckAccess(ctx context.Context) (Access, error)
	// TokenExpiry returns when the credential expires. It is zero if the forge reports no expiry.
	TokenExpiry(ctx context.Context) (time.Time, error)
	// SetStatus sets a commit status, and returns the HTTP status of a successful response.
	SetStatus(ctx context.Context, repo string, s Status) (code int, err error)
	// Webhooks returns a repository's webhooks.
	Webhooks(ctx context.Context, repo string) ([]Webhook, error)
	// CreateWebhook adds a webhook for the events that narwhal builds, and returns its ID.
	CreateWebhook(ctx context.Context, repo, url, secret string) (int64, error)
	// AddWebhookEvents adds releases, issues and comments to the webhooks with this URL that lack them.
	AddWebhookEvents(ctx context.Context, repo, url string) error
	// Permission returns another user's access to a repository. The credential must be that of an admin on Gitea.
	Permission(ctx context.Context, repo, login string) (Permission, error)
	// DeleteWebhook removes a webhook.
	DeleteWebhook(ctx context.Context, repo string, id int64) error
	// CloneLogin returns the credentials for fetching a repository over HTTP. A GitHub App's are valid for at least
	// minCloneValidity, and can only read that repository.
	CloneLogin(ctx context.Context, repo string) (user, password string, err error)
	// Branch returns the head of a branch. The caller must check the name, because forges resolve some others.
	Branch(ctx context.Context, repo, branch string) (Branch, error)
	// ReadDir returns the entries of a commit's directory, with one request.
	ReadDir(ctx context.Context, repo string, dir Directory) ([]Entry, error)
	// ReadBlob returns the contents of a file by its object ID. A forge may omit those of a large file.
	ReadBlob(ctx context.Context, repo, id string) ([]byte, error)
	// OpenPullRequests returns the newest maxPullRequests open pull requests.
	OpenPullRequests(ctx context.Context, repo string) ([]PullRequest, error)
	// PullRequestEvent reads a pull request and describes it as a webhook does. The result is nil if it is not open.
	PullRequestEvent(ctx context.Context, repo string, number int, opened bool) (*PullRequestEvent, error)
	// Pusher returns the login that has last made a commit the head of a branch, or "" if the forge does not say.
	Pusher(ctx context.Context, repo, branch, sha string) (string, error)
	// Comments returns the comments on a pull request, oldest first.
	Comments(ctx context.Context, repo string, pull int) ([]Comment, error)
	// SaveComment adds a comment to a pull request, or replaces the body of the one with c.ID.
	SaveComment(ctx context.Context, repo string, pull int, c Comment) error
}

// App is the Client of a GitHub App.
type App interface {
	Client
	// Checks reads the check runs and statuses of a commit. The result is nil if the App may not write check runs.
	Checks(ctx context.Context, repo, sha string) (*CommitChecks, error)
	// SetCheck creates or updates a check run, and records it in known. It returns the HTTP status like SetStatus.
	SetCheck(ctx context.Context, repo string, known *CommitChecks, c Check) (code int, err error)
	// WebhookURL returns the URL of the App's own webhook, or "" if it has none. It is needed if the App writes check
	// runs, because only that webhook gets their re-runs.
	WebhookURL(ctx context.Context) (url string, needed bool, err error)
	// SetWebhookSecret sets the secret of that webhook, and makes it send JSON.
	SetWebhookSecret(ctx context.Context, secret string) error
	// CreateToken returns a new token for one repository. It has only the requested permissions that the App has, and
	// can always read the repository's metadata.
	CreateToken(ctx context.Context, r TokenRequest) (Token, error)
	// RenewCloneLogin replaces the token that CloneLogin returns, and waits briefly until GitHub accepts the new one.
	RenewCloneLogin(ctx context.Context, repo string) error
	// RevokeToken revokes a token from CreateToken. It is not an error if the token is no longer valid.
	RevokeToken(ctx context.Context, token string) error
}

// New returns a Client. It sends no request.
func New(cfg Config) (Client, error) {
	if cfg.Secret == "" {
		return nil, errors.New("the token is empty")
	}
	if cfg.AppID != 0 && cfg.Kind != fsm.KindGitHub {
		return nil, fmt.Errorf("an App ID is only valid for GitHub, not for %s", cfg.Kind)
	}
	t, err := newTransport(cfg)
	if err != nil {
		return nil, err
	}
	switch {
	case cfg.AppID != 0:
		return newGitHubApp(cfg, t)
	case cfg.Kind == fsm.KindGitHub:
		return newGitHub(cfg, t)
	case cfg.Kind == fsm.KindGitLab:
		return newGitLab(cfg, t)
	case cfg.Kind == fsm.KindGitea:
		return newGitea(cfg, t), nil
	}
	return nil, fmt.Errorf("unknown kind of forge %q; use github, gitlab or gitea", cfg.Kind)
}

// User is an account on a forge.
type User struct {
	ID    int64 // never changes, unlike Login
	Login string
	Name  string
	Email string // may be empty or unverified
}

// Permission is a user's access to a repository. Each level includes the lower ones.
type Permission int

// The permissions.
const (
	NoAccess Permission = iota
	Read                // GitHub's read and triage, GitLab's Reporter
	Write               // GitHub's write and maintain, GitLab's Developer
	Admin               // may manage webhooks: GitHub's and Gitea's admin, GitLab's Maintainer and Owner
)

// String returns "none", "read", "write" or "admin".
func (p Permission) String() string { return [...]string{"none", "read", "write", "admin"}[p] }

func permissionOf(admin, push, pull bool) Permission {
	switch {
	case admin:
		return Admin
	case push:
		return Write
	case pull:
		return Read
	}
	return NoAccess
}

// Repository is a repository on a forge.
type Repository struct {
	ID            int64
	Path          string // such as "acme/api" or "acme/backend/api"
	CloneURL      string // HTTP or HTTPS
	DefaultBranch string
	Description   string
	Private       bool
	Archived      bool
	IsFork        bool // set only for GitLab
	Permission    Permission
}

// Access is the result of Client.CheckAccess.
type Access struct {
	// Account is the login of the token's user, or the App's name. It is empty if the token may not read it.
	Account string
	// Missing lists the permissions that the credential lacks, as the forge's settings page names them.
	Missing []string
	// Warnings lists limits that do not prevent a connection.
	Warnings []string
	// ExpiresAt is the result of Client.TokenExpiry.
	ExpiresAt time.Time
}

// Webhook is a repository's webhook.
type Webhook struct {
	ID  int64
	URL string
}

// Status is a commit status.
type Status struct {
	SHA         string
	Name        string // the name that branch protection can require, such as "narwhal/push"
	State       fsm.Status
	Description string
	URL         string
	Ref         string // the branch or tag under which GitLab shows the status; optional
}

// states maps narwhal's statuses to each forge's commit states.
var states = map[fsm.TargetKind]map[fsm.Status]string{
	fsm.KindGitHub: {fsm.Queued: "pending", fsm.Running: "pending", fsm.Passed: "success", fsm.Failed: "failure",
		fsm.Errored: "error", fsm.Canceled: "error"},
	fsm.KindGitea: {fsm.Queued: "pending", fsm.Running: "pending", fsm.Passed: "success", fsm.Failed: "failure",
		fsm.Errored: "error", fsm.Canceled: "error"},
	fsm.KindGitLab: {fsm.Queued: "pending", fsm.Running: "running", fsm.Passed: "success", fsm.Failed: "failed",
		fsm.Errored: "failed", fsm.Canceled: "canceled"},
}

// probeStatus is a status that no forge stores, because its commit cannot exist. The forge's error shows whether the
// credential may set statuses.
var probeStatus = Status{SHA: strings.Repeat("0", 40), Name: "narwhal/permission-check", State: fsm.Queued}

// ErrInvalidPath is returned for a repository path that cannot exist on the forge.
var ErrInvalidPath = errors.New("invalid repository path")

// Owner returns the account in a repository's path, in lower case. A GitHub App has one installation for each account.
func Owner(repo string) string {
	owner, _, _ := strings.Cut(repo, "/")
	return strings.ToLower(owner)
}

// splitRepo splits a path on GitHub or Gitea into its owner and name.
func splitRepo(repo string) (owner, name string, err error) {
	owner, name, _ = strings.Cut(repo, "/")
	for _, part := range []string{owner, name} {
		if part == "" || part == "." || part == ".." || strings.ContainsAny(part, "/?#%\\") {
			return "", "", fmt.Errorf("%w %.100q: want OWNER/NAME", ErrInvalidPath, repo)
		}
	}
	return owner, name, nil
}

const (
	// pageSize is the largest page of GitHub and GitLab. Gitea returns at most 50 by default.
	pageSize = 100
	// maxPages stops a listing that never ends.
	maxPages = 500
)

// allPages calls list for each page. list returns the number of the next page, or 0 after the last one.
func allPages[T any](list func(page int) (items []T, next int, err error)) ([]T, error) {
	var all []T
	for page := 1; page <= maxPages; {
		items, next, err := list(page)
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
		if next <= page || len(items) == 0 {
			return all, nil
		}
		page = next
	}
	return nil, fmt.Errorf("the list has more than %d pages", maxPages)
}

// convert applies f to each item.
func convert[T, U any](items []T, f func(T) U) []U {
	out := make([]U, len(items))
	for i, item := range items {
		out[i] = f(item)
	}
	return out
}
