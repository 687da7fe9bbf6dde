package forgetest

import (
	"errors"
	"testing"
)

// Driver performs user actions at a forge, so that one scenario runs against a fake and against a real forge. Its methods
// are safe for concurrent use, and stop the test if the forge refuses. A webhook may arrive after a method has returned.
type Driver interface {
	Site() Site

	// CreateUser creates a user, whose login starts with the name and whose token has all scopes.
	CreateUser(t testing.TB, name string) User
	// CreateToken returns another token of a user.
	CreateToken(t testing.TB, u User, scopes ...string) string
	// DisableUser makes the forge refuse an account, as an admin of the forge can.
	DisableUser(t testing.TB, u User)
	// CreateTeam creates a team of the organisation, which gives no access to any repository.
	CreateTeam(t testing.TB, name string, member User)
	// CreateOAuthApp registers an application for sign-in.
	CreateOAuthApp(t testing.TB, owner User, callback string) (clientID, secret string)
	// Authorize opens an application's authorization URL as a user, and returns the URL of the callback.
	Authorize(t testing.TB, u User, authURL string) string

	// CreateRepo creates an empty private repository in the organisation, and returns its path.
	CreateRepo(t testing.TB, name string) string
	// Grant gives a user the role "read", "write" or "admin".
	Grant(t testing.TB, project string, u User, role string)
	// RenameRepo gives a repository another name in the organisation, and returns its new path.
	RenameRepo(t testing.TB, project, name string) string
	// Fork forks a repository to a user's account, and returns the fork's path.
	Fork(t testing.TB, project string, u User) string
	// Push pushes from the repository in dir. A refspec is SOURCE:REF with a full REF; an empty SOURCE deletes the ref.
	Push(t testing.TB, project string, u User, dir string, refspecs ...string)
	// StoreLFSObject uploads the content of an LFS file.
	StoreLFSObject(t testing.TB, project string, u User, content string)

	// CreatePullRequest opens a pull request from a branch of source to the project's main, and returns its number.
	CreatePullRequest(t testing.TB, project string, u User, source, branch string) int
	// RequireStatuses protects main. GitLab cannot require statuses by name, so it requires the whole pipeline.
	RequireStatuses(t testing.TB, project string, names ...string)
	// Merge merges a pull request and returns the new head of main, or one of the errors below.
	Merge(t testing.TB, project string, u User, number int) (head string, err error)

	// AddLabel creates a label, and adds it to a pull request.
	AddLabel(t testing.TB, project string, u User, number int, label string)
	// WriteComment comments on a pull request.
	WriteComment(t testing.TB, project string, u User, number int, text string)
	// PublishRelease creates the release of an existing tag.
	PublishRelease(t testing.TB, project string, u User, tag string)
	// LimitWebhooksToPushes removes releases, issues and comments from a repository's webhooks.
	LimitWebhooksToPushes(t testing.TB, project string)
	// WebhookEvents returns the events of a repository's webhooks.
	WebhookEvents(t testing.TB, project string) []string

	// LatestStatuses returns a commit's latest status of each name.
	LatestStatuses(t testing.TB, project, sha string) map[string]Status
	// WebhookURLs returns the URL of each webhook of a repository.
	WebhookURLs(t testing.TB, project string) []string
}

// The errors of Driver.Merge.
var (
	ErrStatusRequired = errors.New("a required status is not a success")
	ErrCheckingMerge  = errors.New("the forge is still checking for conflicts")
)

// Site describes the forge behind a Driver.
type Site struct {
	Kind    string // as in Forge
	Product string // "GitHub", "GitLab", "Gitea" or "Forgejo"
	URL     string // the start page
	Org     string // the organisation that owns the repositories
}
