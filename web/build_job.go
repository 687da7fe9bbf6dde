package web

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// The values of the build view's parameter tab.
const (
	buildOverviewTab = "overview"
	logTab           = "log"
	jobTestsTab      = "tests"
	artifactsTab     = "artifacts"
	summaryTab       = "summary"
	detailsTab       = "details"
)

// jobPane is the selected job, as of one attempt.
type jobPane struct {
	*jobCard
	Tab   string
	Log   *logView // has lines only on the log tab
	Files *artifactFiles
}

// jobTab is a link to one tab of the selected job.
type jobTab struct {
	Label, URL string
	Count      int
	Bad        bool // Count is a number of failures
	Current    bool
}

// newJobPane reads what a tab shows. A request with the parameter refresh comes from an open page, and gets neither
// the log nor the list of files.
func (p *Pages) newJobPane(r *http.Request, card *jobCard, a fsm.Attempt, tab string) (pane *jobPane, err error) {
	if !slices.Contains([]string{logTab, jobTestsTab, artifactsTab, summaryTab, detailsTab}, tab) {
		return nil, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
			"a job has no tab %.20q: use log, tests, artifacts, summary or details", tab)
	}
	p.explain(r, []*jobCard{card})
	card.jobResults = resultsOf(card.Attempts[:a.N])
	pane = &jobPane{jobCard: card, Tab: tab, Log: newLogView(api.StateOf(r.Context()), card.Job, a)}
	whole := !r.URL.Query().Has("refresh")
	switch {
	case tab == logTab && whole:
		p.readLog(r, pane.Log, a)
	case tab == logTab:
		p.addCause(r, pane.Log)
	case tab == artifactsTab && whole:
		pane.Files, err = p.listArtifacts(r, card)
	}
	return pane, err
}

// Tabs returns the tabs for which the job has content.
func (j *jobPane) Tabs() (tabs []jobTab) {
	add := func(name string, tab jobTab) {
		tab.URL, tab.Current = j.TabURL(name), name == j.Tab
		tabs = append(tabs, tab)
	}
	add(logTab, jobTab{Label: "Log"})
	switch t := j.Tests; {
	case t != nil && t.Failed > 0:
		add(jobTestsTab, jobTab{Label: "Tests", Count: t.Failed, Bad: true})
	case t != nil:
		add(jobTestsTab, jobTab{Label: "Tests", Count: t.Passed + t.Skipped})
	}
	if j.Artifacts != nil {
		add(artifactsTab, jobTab{Label: "Artifacts", Count: j.Artifacts.Files})
	}
	if j.Summary != "" {
		add(summaryTab, jobTab{Label: "Summary"})
	}
	add(detailsTab, jobTab{Label: "Details"})
	return tabs
}

// TabURL returns the URL of a tab. It names the attempt only if that is not the latest.
func (j *jobPane) TabURL(tab string) string {
	u, query := url.URL{Path: j.URL()}, url.Values{}
	switch tab {
	case logTab:
	case artifactsTab:
		u.Path = "/jobs/" + j.ID.String() + "/artifacts"
	default:
		query.Set("tab", tab)
	}
	if j.Log.Newer > 0 {
		query.Set("attempt", strconv.Itoa(j.Log.N))
	}
	u.RawQuery = query.Encode()
	return u.String()
}

// Explanations returns why the attempt and the job did not pass, or ran no step.
func (j *jobPane) Explanations() []string {
	attempt, job := statustext.Detail(j.Log.Attempt.Cause, j.Log.Attempt.Reason), ""
	if j.Log.Newer == 0 {
		job = statustext.Detail(j.Cause, j.Reason)
	}
	if strings.Contains(job, attempt) {
		attempt = ""
	}
	return slices.DeleteFunc([]string{attempt, job}, func(reason string) bool { return reason == "" })
}

// Approvals returns the decisions that the job waits for: its own, or those of its steps.
func (j *jobPane) Approvals() (targets []approvalTarget) {
	if j.Status == fsm.Held && j.Refusal == "" {
		targets = append(targets, approvalTarget{Job: j.ID})
	}
	for _, step := range j.Waiting {
		targets = append(targets, approvalTarget{Job: j.ID, Attempt: len(j.Attempts), Step: step})
	}
	return targets
}

// CanCancel reports whether the job can be canceled. A held job is rejected instead.
func (j *jobPane) CanCancel() bool {
	return j.Kind != fsm.KindPlan && !j.Status.Terminal() && j.Status != fsm.Held && j.CanceledBy == ""
}
