package forge

import (
	"context"
	"net/http"
	"strings"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/fsm"
)

// GitHub's limits for one request about a check run.
const (
	MaxCheckSummary = 65535 // bytes
	MaxAnnotations  = 50
)

// Check is a check run. The Description of its Status is the title.
type Check struct {
	Status
	// FormerName is the name that an earlier release has given to the check run. An unfinished one is renamed.
	FormerName string
	// Conclusion is set if State is a result. It is GitHub's word, such as "success", "neutral" or "cancelled".
	Conclusion string
	// ExternalID comes back in the webhook for a re-run.
	ExternalID  string
	Summary     string // Markdown
	Annotations []Annotation
}

// Annotation is a message about lines of a file. Its texts are plain.
type Annotation struct {
	Level          string // "failure", "warning" or "notice"
	Path           string // relative to the root of the repository
	Line, EndLine  int
	Title, Message string
}

// CommitChecks records what GitHub shows for a commit, so that each later check run takes one request. It is not safe
// for concurrent use, and is invalid after an error of SetCheck.
type CommitChecks struct {
	open     map[string]int64 // the IDs of the App's unfinished check runs, by name
	statuses map[string]bool  // the lower-case names of the commit's statuses
}

// Accepts reports whether a result with this name can be a check run. If the commit has a status with the name, GitHub
// requires both to pass, so that status must be replaced instead. A nil c accepts none.
func (c *CommitChecks) Accepts(name string) bool {
	return c != nil && !c.statuses[strings.ToLower(name)]
}

func (g *gitHubApp) Checks(ctx context.Context, repo, sha string) (checks *CommitChecks, err error) {
	err = g.withInstallation(ctx, repo, func(in *installation, owner, name string) error {
		if in.permissions["checks"] != "write" {
			return nil
		}
		runs, err := gitHubPages(func(page *github.ListOptions) ([]*github.CheckRun, *github.Response, error) {
			opts := &github.ListCheckRunsOptions{AppID: &g.cfg.AppID, Filter: new("latest"), ListOptions: *page}
			list, resp, err := in.api.Checks.ListCheckRunsForRef(ctx, owner, name, sha, opts)
			return list.GetCheckRuns(), resp, err
		})
		if err != nil {
			return err
		}
		statuses, err := gitHubPages(func(page *github.ListOptions) ([]*github.RepoStatus, *github.Response, error) {
			combined, resp, err := in.api.Repositories.GetCombinedStatus(ctx, owner, name, sha, page)
			return combined.GetStatuses(), resp, err
		})
		if err == nil {
			checks = newCommitChecks(runs, statuses)
		}
		return err
	})
	return checks, err
}

func newCommitChecks(runs []*github.CheckRun, statuses []*github.RepoStatus) *CommitChecks {
	c := &CommitChecks{open: make(map[string]int64), statuses: make(map[string]bool)}
	for _, run := range runs {
		if run.GetStatus() != "completed" {
			c.open[run.GetName()] = max(c.open[run.GetName()], run.GetID())
		}
	}
	for _, status := range statuses {
		c.statuses[strings.ToLower(status.GetContext())] = true
	}
	return c
}

// SetCheck creates a new check run unless an unfinished one has the name. GitHub does not reopen a completed run, and
// shows the newest of each name.
func (g *gitHubApp) SetCheck(ctx context.Context, repo string, known *CommitChecks, c Check) (code int, err error) {
	if id, ok := known.open[c.FormerName]; ok && known.open[c.Name] == 0 {
		delete(known.open, c.FormerName)
		known.open[c.Name] = id
	}

	update := c.request()
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		var run *github.CheckRun
		var resp *github.Response
		if id, ok := known.open[c.Name]; ok {
			run, resp, err = api.Checks.UpdateCheckRun(ctx, owner, name, id, update)
		} else {
			run, resp, err = api.Checks.CreateCheckRun(ctx, owner, name, github.CreateCheckRunRequest{
				Name: c.Name, HeadSHA: c.SHA, DetailsURL: update.DetailsURL, ExternalID: update.ExternalID,
				Status: update.Status, Conclusion: update.Conclusion, Output: update.Output,
			})
		}
		if err != nil {
			return err
		}
		code, known.open[c.Name] = resp.StatusCode, run.GetID()
		if c.Conclusion != "" {
			delete(known.open, c.Name)
		}
		return nil
	})
	return code, err
}

func (c *Check) request() github.UpdateCheckRunRequest {
	r := github.UpdateCheckRunRequest{
		Name: &c.Name, DetailsURL: &c.URL, ExternalID: &c.ExternalID, Status: new("in_progress"),
		Output: &github.CheckRunOutput{Title: &c.Description, Summary: &c.Summary},
	}
	switch {
	case c.Conclusion != "":
		r.Status, r.Conclusion = new("completed"), &c.Conclusion
	case c.State == fsm.Queued:
		r.Status = new("queued")
	}
	for _, a := range c.Annotations {
		line := max(a.Line, 1)
		r.Output.Annotations = append(r.Output.Annotations, &github.CheckRunAnnotation{
			AnnotationLevel: &a.Level, Path: &a.Path, StartLine: &line, EndLine: new(max(a.EndLine, line)),
			Title: &a.Title, Message: &a.Message,
		})
	}
	return r
}

func (g *gitHubApp) WebhookURL(ctx context.Context) (url string, needed bool, err error) {
	app, _, err := g.api.Apps.Get(ctx, "")
	if err != nil {
		return "", false, err
	}
	config, _, err := g.api.Apps.GetHookConfig(ctx)
	if StatusCode(err) == http.StatusNotFound {
		err = nil
	}
	return config.GetURL(), app.GetPermissions().GetChecks() == "write", err
}

func (g *gitHubApp) SetWebhookSecret(ctx context.Context, secret string) error {
	_, _, err := g.api.Apps.UpdateHookConfig(ctx, github.HookConfig{Secret: &secret, ContentType: new("json")})
	return err
}
