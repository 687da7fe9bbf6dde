package notice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
)

// maxDescription is GitHub's limit in characters, the lowest of the three forges.
const maxDescription = 140

// sender sends a notification for the repository with the path project. It returns the HTTP status of a success.
type sender func(ctx context.Context, client forge.Client, project string, n *fsm.Notification) (int, error)

// postToForge sends a notification to the repository of its build, also if that has moved.
func (nt *Notifier) postToForge(
	ctx context.Context, target *fsm.NotificationTarget, n *fsm.Notification, send sender,
) fsm.DeliveryResult {
	target = withInstallationFails(target, n)
	return nt.callForge(ctx, target, func(ctx context.Context, client forge.Client) (int, error) {
		project, err := projectOf(target, n.Build.Commit)
		if err != nil {
			return 0, err
		}
		code, err := send(ctx, client, project, n)
		if !forge.Moved(err) {
			return code, err
		}
		s, _ := nt.cfg.Watch()
		if project, err = movedProject(ctx, s, client, n.Build.Commit, project, err); err != nil {
			return 0, err
		}
		return send(ctx, client, project, n)
	})
}

// statusOf returns the commit status of a notification.
func (nt *Notifier) statusOf(n *fsm.Notification) forge.Status {
	b := n.Build
	status := forge.Status{
		SHA: b.Commit.SHA, Name: buildStatusName(b), State: b.Result(),
		Description: describe(b), URL: nt.link(b), Ref: gitlabRef(n),
	}
	if status.State == fsm.Skipped { // so that required checks pass
		status.State = fsm.Passed
	}
	if n.Job != nil {
		status.URL = nt.link(&fsm.Build{ID: n.Job.Job.Build, Commit: b.Commit}) // builds can share a workflow's status
		return jobStatus(status, n.Job)
	}
	return status
}

func buildStatusName(b *fsm.Build) string { return "narwhal/" + string(b.Commit.StatusEvent()) }

// link returns the URL of a build's page, or of the start page if b is nil.
func (nt *Notifier) link(b *fsm.Build) string {
	base, page, c := nt.cfg.URL, "/", fsm.Commit{}
	if b != nil {
		page, c = fmt.Sprintf("/builds/%d", b.ID), b.Commit
	}
	if nt.cfg.Watch != nil { // Test works without a state
		s, _ := nt.cfg.Watch()
		base = s.PublicURL(c, base)
	}
	return base + page
}

// CheckToken asks a forge for the user that the target's token belongs to. It changes nothing. All three forges
// respond with 401 to an invalid token. They respond with 403 to a valid one whose scopes exclude that request.
func (nt *Notifier) CheckToken(ctx context.Context, target *fsm.NotificationTarget) fsm.DeliveryResult {
	defer nt.forges.CloseIdleConnections() // otherwise only Run closes them, and it runs only on the leader
	result := nt.callForge(ctx, target, func(ctx context.Context, client forge.Client) (int, error) {
		_, err := client.User(ctx)
		return http.StatusOK, err
	})

	if result.Code == http.StatusNotFound { // statuses may be retried, but the probable cause is a wrong URL
		result.Fate = fsm.Rejected
	}
	return result
}

// callForge calls a forge's API and classifies the result. call returns the HTTP status of a successful response.
func (nt *Notifier) callForge(
	ctx context.Context, target *fsm.NotificationTarget, call func(context.Context, forge.Client) (int, error),
) fsm.DeliveryResult {
	s, _ := nt.cfg.Watch()
	client, err := nt.forges.Client(s.ForgeCredentials(target))
	if err != nil {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	code, err := call(ctx, client)
	if refusal, ok := errors.AsType[*forge.Error](err); ok {
		return classifyRefusal(target, refusal)
	}
	if err != nil {
		return classifyError(err)
	}
	return fsm.DeliveryResult{Code: code, Fate: fsm.Delivered}
}

// gitlabRef returns the branch or tag under which GitLab should show the status. It need not exist any more. If a merge
// request's source branch is unknown, the result is empty, and GitLab uses the ref of the commit's newest pipeline.
func gitlabRef(n *fsm.Notification) string {
	c := n.Build.Commit
	c.Ref = cmp.Or(n.Ref, c.Ref)
	if name := c.Branch() + c.Tag(); name != "" {
		return name
	}
	if c.PullRequest > 0 && !c.Fork {
		return ""
	}
	return c.Ref
}

// projectOf returns a repository's path on its forge. If the forge is served under a subpath, the API URL has the
// same subpath, and it is removed.
func projectOf(target *fsm.NotificationTarget, c fsm.Commit) (string, error) {
	api, apiErr := url.Parse(target.URL)
	remote, err := url.Parse(c.CloneURL)
	if apiErr != nil || err != nil || strings.Trim(remote.Path, "/") == "" {
		return "", fmt.Errorf("%w: %s", forge.ErrInvalidPath, c.Address())
	}
	project := strings.TrimSuffix(strings.Trim(remote.Path, "/"), ".git")
	subpath, _, _ := strings.Cut(strings.TrimPrefix(api.Path, "/"), "api/")
	if strings.EqualFold(api.Hostname(), remote.Hostname()) && remote.Scheme != "ssh" {
		project = strings.TrimPrefix(project, subpath)
	}
	return project, nil
}

// describe returns the description of a build's status: one line that every forge accepts.
func describe(b *fsm.Build) string {
	if b.Verdict != "" {
		return fmt.Sprintf("build %d %s: %s", b.ID, resultPhrase(b), explainVerdict(b))
	}
	if b.AwaitsForkApproval() {
		return fmt.Sprintf("build %d is waiting for a maintainer to approve this commit", b.ID)
	}
	if !b.Status.Terminal() && !b.AwaitingSince.IsZero() {
		return fmt.Sprintf("build %d is waiting for an approval", b.ID)
	}
	if b.Status == fsm.Passed && b.CreatedAt.IsZero() && b.StartedAt.IsZero() { // no single build has this result
		return fmt.Sprintf("all jobs have passed, the last in build %d", b.ID)
	}

	switch b.Status {
	case fsm.Queued:
		return fmt.Sprintf("build %d is queued", b.ID)
	case fsm.Running:
		return fmt.Sprintf("build %d is running", b.ID)
	case fsm.Passed:
		text := fmt.Sprintf("build %d passed in %s", b.ID, b.Duration().Round(time.Second))
		return statustext.WithNotRun(text, b.NotRunHere)
	}
	message := singleLine(strings.Map(acceptedRune, statustext.Reason(b.Message)), maxDescription)
	return cmp.Or(message, fmt.Sprintf("build %d: %s", b.ID, b.Status))
}

// resultPhrase returns the words that follow "build 42" for a build with a result.
func resultPhrase(b *fsm.Build) string {
	if b.Result() == fsm.Skipped {
		return "ran nothing"
	}
	return string(b.Result())
}

// explainVerdict says why the result of a build with a verdict differs from its status.
func explainVerdict(b *fsm.Build) string {
	switch b.Outcome() {
	case fsm.Skipped:
		if b.NotRunHere > 0 {
			return statustext.WithNotRun("every job was skipped", b.NotRunHere)
		}
		return "its conditions excluded every job"
	case fsm.AwaitingApproval:
		return "the remaining jobs need approval"
	}
	return "jobs that needed an approval or a rollback did not run"
}

// acceptedRune is a strings.Map function for descriptions. It drops characters that take four bytes
// in UTF-8, which GitHub rejects, as does a Gitea on MySQL's utf8. It also drops control characters
// (PostgreSQL cannot store NUL), and the invisible ones that join emoji or reorder text.
func acceptedRune(r rune) rune {
	switch {
	case unicode.IsSpace(r):
		return ' '
	case utf8.RuneLen(r) > 3, unicode.In(r, unicode.Cc, unicode.Cf, unicode.Variation_Selector):
		return -1
	}
	return r
}

// singleLine returns text as one line of at most limit characters.
func singleLine(text string, limit int) string {
	return display.TruncateChars(strings.Join(strings.Fields(text), " "), limit)
}
