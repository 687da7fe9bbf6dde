package notice

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
)

// commitStatus is the request body for GitHub and Gitea. GitLab uses Name instead of Context, and also needs Ref.
type commitStatus struct {
	State       string `json:"state"`
	TargetURL   string `json:"target_url"`
	Description string `json:"description"`
	Context     string `json:"context,omitempty"`
	Name        string `json:"name,omitempty"`
	Ref         string `json:"ref,omitempty"`
}

// forgeStates maps build statuses to each forge's commit states.
var forgeStates = map[fsm.TargetKind]map[fsm.Status]string{
	fsm.KindGitHub: {fsm.Queued: "pending", fsm.Running: "pending", fsm.Passed: "success", fsm.Failed: "failure",
		fsm.Errored: "error", fsm.Canceled: "error"},
	fsm.KindGitea: {fsm.Queued: "pending", fsm.Running: "pending", fsm.Passed: "success", fsm.Failed: "failure",
		fsm.Errored: "error", fsm.Canceled: "error"},
	fsm.KindGitLab: {fsm.Queued: "pending", fsm.Running: "running", fsm.Passed: "success", fsm.Failed: "failed",
		fsm.Errored: "failed", fsm.Canceled: "canceled"},
}

// maxDescription is GitHub's limit in characters, the lowest of the three forges.
const maxDescription = 140

func (nt *Notifier) statusRequest(
	ctx context.Context, forge *fsm.NotificationTarget, b *fsm.Build, token string,
) (*http.Request, error) {
	status := commitStatus{
		State: forgeStates[forge.Kind][cmp.Or(b.Verdict, b.Status)], TargetURL: fmt.Sprintf("%s/builds/%d", nt.cfg.URL, b.ID),
		Description: describe(b), Context: "narwhal/" + string(b.Commit.Event),
	}
	if forge.Kind == fsm.KindGitLab {
		status.Name, status.Context, status.Ref = status.Context, "", gitlabRef(b.Commit)
	}
	body, err := json.Marshal(status)
	if err != nil {
		return nil, fmt.Errorf("encode the status of build %d: %w", b.ID, err)
	}
	target, err := statusURL(forge, b.Commit)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create request for %s: %w", forge.Short(), err)
	}
	authorize(req, forge.Kind, token)
	return req, nil
}

// authorize adds the headers that a forge needs to accept a token.
func authorize(req *http.Request, kind fsm.TargetKind, token string) {
	switch kind {
	case fsm.KindGitLab:
		req.Header.Set("PRIVATE-TOKEN", token)
	case fsm.KindGitea:
		req.Header.Set("Authorization", "token "+token)
	default:
		req.Header.Set("Authorization", "Bearer "+token)
		req.Header.Set("Accept", "application/vnd.github+json")
		req.Header.Set("X-GitHub-Api-Version", "2022-11-28")
	}
}

// gitlabRef returns the branch or tag under which GitLab should show the status. GitLab finds a merge request's
// branch itself, unless the commit is from a fork.
func gitlabRef(c fsm.Commit) string {
	if c.PullRequest > 0 && !c.Fork {
		return ""
	}
	if name := c.Branch() + c.Tag(); name != "" {
		return name
	}
	return c.Ref
}

// statusURL returns the URL to which a commit's status is posted.
func statusURL(target *fsm.NotificationTarget, c fsm.Commit) (string, error) {
	api, err := url.Parse(target.URL)
	if err != nil {
		return "", fmt.Errorf("parse URL of forge %s: %w", target.Short(), err)
	}
	project := projectOf(api, c)
	if project == "" {
		return "", fmt.Errorf("forge %s: no repository path in %s", target.Short(), c.Address())
	}
	if target.Kind == fsm.KindGitLab {
		return api.JoinPath("projects").String() + "/" + url.PathEscape(project) + "/statuses/" + url.PathEscape(c.SHA), nil
	}
	return api.JoinPath("repos", project, "statuses", c.SHA).String(), nil
}

// projectOf returns a repository's path on its forge. If the forge is served under a subpath, the API URL has the
// same subpath, and it is removed.
func projectOf(api *url.URL, c fsm.Commit) string {
	remote, err := url.Parse(c.CloneURL)
	if err != nil {
		return ""
	}
	project := strings.TrimSuffix(strings.Trim(remote.Path, "/"), ".git")
	subpath, _, _ := strings.Cut(strings.TrimPrefix(api.Path, "/"), "api/")
	if strings.EqualFold(api.Hostname(), remote.Hostname()) && remote.Scheme != "ssh" {
		project = strings.TrimPrefix(project, subpath)
	}
	return project
}

// describe returns the description of a build's status: one line that every forge accepts.
func describe(b *fsm.Build) string {
	if b.Verdict != "" {
		manual := "the remaining jobs need approval"
		if b.Status.Terminal() {
			manual = "jobs that needed approval did not run"
		}
		return fmt.Sprintf("build %d %s: %s", b.ID, b.Verdict, manual)
	}
	switch b.Status {
	case fsm.Queued:
		return fmt.Sprintf("build %d is queued", b.ID)
	case fsm.Running:
		return fmt.Sprintf("build %d is running", b.ID)
	case fsm.Passed:
		return fmt.Sprintf("build %d passed in %s", b.ID, b.EndedAt.Sub(b.CreatedAt).Round(time.Second))
	}
	message := truncate(strings.Map(acceptedRune, b.Message), maxDescription)
	return cmp.Or(message, fmt.Sprintf("build %d: %s", b.ID, b.Status))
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

// truncate returns text as one line of at most limit characters.
func truncate(text string, limit int) string {
	line := []rune(strings.Join(strings.Fields(text), " "))
	if len(line) <= limit {
		return string(line)
	}
	return string(line[:limit-1]) + "…"
}
