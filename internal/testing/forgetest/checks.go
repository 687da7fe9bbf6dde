package forgetest

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"unicode/utf8"
)

// CheckRun is a check run of the App, with the fields of GitHub's requests.
type CheckRun struct {
	ID         int         `json:"id"`
	Project    string      `json:"-"`
	SHA        string      `json:"head_sha"`
	Name       string      `json:"name"`
	Status     string      `json:"status"`
	Conclusion string      `json:"conclusion,omitempty"`
	DetailsURL string      `json:"details_url"`
	ExternalID string      `json:"external_id"`
	Output     CheckOutput `json:"output"`
}

// CheckOutput is the content of a check run.
type CheckOutput struct {
	Title       string       `json:"title"`
	Summary     string       `json:"summary"`
	Annotations []Annotation `json:"annotations,omitempty"`
}

// Annotation is a check run's message about lines of a file.
type Annotation struct {
	Path    string `json:"path"`
	Line    int    `json:"start_line"`
	EndLine int    `json:"end_line"`
	Level   string `json:"annotation_level"`
	Title   string `json:"title"`
	Message string `json:"message"`
}

// CheckRuns returns all check runs of a commit, oldest first.
func (f *Forge) CheckRuns(sha string) []CheckRun {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.checkRuns), func(r CheckRun) bool { return r.SHA != sha })
}

// LatestCheckRuns returns the check runs that GitHub shows for a commit, by name.
func (f *Forge) LatestCheckRuns(sha string) map[string]CheckRun {
	return latestRuns(f.CheckRuns(sha), sha)
}

func latestRuns(runs []CheckRun, sha string) map[string]CheckRun {
	latest := make(map[string]CheckRun)
	for _, run := range runs {
		if run.SHA == sha {
			latest[run.Name] = run
		}
	}
	return latest
}

func (c *call) listCheckRuns() {
	var runs []object
	latest := latestRuns(c.checkRuns, c.r.PathValue("sha"))
	for _, name := range slices.Sorted(maps.Keys(latest)) {
		if run := latest[name]; run.Project == c.project {
			runs = append(runs, object{"id": run.ID, "name": name, "status": run.Status, "external_id": run.ExternalID})
		}
	}
	c.send(http.StatusOK, object{"total_count": len(runs), "check_runs": c.page(runs)})
}

func (c *call) getCombinedStatus() {
	var statuses []object
	seen := make(map[string]bool)
	for _, s := range slices.Backward(c.statuses) {
		if s.Project == c.project && s.SHA == c.r.PathValue("sha") && !seen[s.Context] {
			seen[s.Context], statuses = true, append(statuses, object{"context": s.Context, "state": s.State})
		}
	}
	c.send(http.StatusOK, object{"total_count": len(statuses), "statuses": c.page(statuses)})
}

func (c *call) createCheckRun() {
	var run CheckRun
	switch {
	case !c.decodeCheckRun(&run):
	case !c.hasCommit(run.SHA):
		c.fail(http.StatusUnprocessableEntity, "No commit found for SHA: "+run.SHA)
	default:
		run.ID, run.Project = len(c.checkRuns)+1, c.project
		c.checkRuns = append(c.checkRuns, run)
		c.send(http.StatusCreated, run)
	}
}

// updateCheckRun appends the annotations. Like GitHub, it does not reopen a completed run.
func (c *call) updateCheckRun() {
	id, _ := strconv.Atoi(c.r.PathValue("id"))
	if id < 1 || id > len(c.checkRuns) || c.checkRuns[id-1].Project != c.project {
		c.notFound()
		return
	}
	old := c.checkRuns[id-1]
	run := old
	run.Output.Annotations = nil
	if c.decodeCheckRun(&run) {
		run.Output.Annotations = slices.Concat(old.Output.Annotations, run.Output.Annotations)
		c.checkRuns[id-1] = run
		c.send(http.StatusOK, run)
	}
}

// decodeCheckRun applies a request to run, and responds if the request is invalid.
func (c *call) decodeCheckRun(run *CheckRun) bool {
	if c.user.Login != AppLogin {
		c.fail(http.StatusForbidden, "You must authenticate via a GitHub App.")
		return false
	}
	if !c.decode(run) {
		return false
	}
	run.Status = cmp.Or(run.Status, "queued")
	if run.Conclusion != "" {
		run.Status = "completed"
	}
	problem := run.problem()
	if problem != "" {
		c.fail(http.StatusUnprocessableEntity, "Invalid request: "+problem)
	}
	return problem == ""
}

var conclusions = []string{"action_required", "cancelled", "failure", "neutral", "success", "skipped", "timed_out"}

// problem returns the rule of GitHub's API description that a run breaks, or "".
func (r *CheckRun) problem() string {
	switch out := &r.Output; {
	case r.Name == "":
		return "name is missing"
	case !slices.Contains([]string{"queued", "in_progress", "completed"}, r.Status):
		return "status is not available to Apps"
	case r.Status == "completed" && !slices.Contains(conclusions, r.Conclusion):
		return "conclusion is missing or invalid"
	case (out.Title == "") != (out.Summary == ""):
		return "output needs a title and a summary"
	case len(out.Summary) > 65535:
		return "summary is too long"
	case len(out.Annotations) > 50:
		return "more than 50 annotations"
	}
	for _, a := range r.Output.Annotations {
		if a.Path == "" || a.Message == "" || a.Line < 1 || a.EndLine < a.Line || utf8.RuneCountInString(a.Title) > 255 ||
			!slices.Contains([]string{"notice", "warning", "failure"}, a.Level) {
			return "an annotation is invalid"
		}
	}
	return ""
}

// Rerequest sends the event for a user's click on "Re-run" to the App's webhook. A run without an ID stands for all
// checks of its commit.
func (f *Forge) Rerequest(t testing.TB, login string, run CheckRun) Delivery {
	t.Helper()
	event, app := "check_run", object{"id": f.App.ID}
	subject := object{"id": run.ID, "name": run.Name, "head_sha": run.SHA, "external_id": run.ExternalID, "app": app}
	if run.ID == 0 {
		event, subject = "check_suite", object{"head_sha": run.SHA, "latest_check_runs_count": len(f.CheckRuns(run.SHA)), "app": app}
	}
	body, _ := json.Marshal(object{ // these values can be encoded
		"action": "rerequested", event: subject, "repository": f.describe(run.Project), "sender": f.userObject(login),
	})
	f.mu.Lock()
	url, secret := f.App.WebhookURL, f.App.webhookSecret
	f.mu.Unlock()
	return f.post(t, Hook{URL: url, Secret: secret}, event, body)
}
