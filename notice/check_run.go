package notice

// With a GitHub App that may write checks, each commit status is sent as a check run of the same name. Package fsm does
// not know the difference, so its rules for statuses apply to both.

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	maxKnownCommits = 1_000
	// annotationTimeout limits the wait for logs. The result is then sent with the annotations that have been read.
	annotationTimeout = 3 * time.Second
)

// commitKey identifies a commit at a forge. All its notifications share a lane, so only one uses its checks at a time.
type commitKey struct{ target, project, sha string }

func newKnownChecks() *lru.Cache[commitKey, *forge.CommitChecks] {
	cache, _ := lru.New[commitKey, *forge.CommitChecks](maxKnownCommits) // fails only if the size is not positive
	return cache
}

func isApp(target *fsm.NotificationTarget) bool {
	return target.Connection != nil && target.Connection.AppID != 0
}

// setStatus sends a notification as a check run if it can, and otherwise as a commit status.
func (nt *Notifier) setStatus(ctx context.Context, client forge.Client, project string, n *fsm.Notification) (code int, err error) {
	status := nt.statusOf(n)
	app, ok := client.(forge.App)
	if s, _ := nt.cfg.Watch(); !ok || s.Version() < stateversion.Outcomes { // an older leader cannot complete it
		return client.SetStatus(ctx, project, status)
	}
	key := commitKey{n.To, strings.ToLower(project), status.SHA}
	known, ok := nt.checks.Get(key)
	if !ok {
		if known, err = app.Checks(ctx, project, status.SHA); err != nil {
			return 0, err
		}
	}
	if !known.Accepts(status.Name) {
		return client.SetStatus(ctx, project, status)
	}
	check := nt.checkOf(ctx, status, n)
	code, err = app.SetCheck(ctx, project, known, check)
	if forge.StatusCode(err) == http.StatusUnprocessableEntity { // a job's output must not keep its result from GitHub
		check.Summary, check.Annotations = "GitHub rejected the details. They are on the build's page.", nil
		code, err = app.SetCheck(ctx, project, known, check)
	}
	if err == nil {
		nt.checks.Add(key, known)
		return code, nil
	}
	nt.checks.Remove(key)
	if forge.StatusCode(err) == http.StatusForbidden { // the App has lost the permission
		return client.SetStatus(ctx, project, status)
	}
	return 0, err
}

// conclusions has GitHub's word for each result. A required check accepts "skipped" and "neutral" like "success".
var conclusions = map[fsm.Status]string{
	fsm.Passed: "success", fsm.Failed: "failure", fsm.Errored: "failure", fsm.Canceled: "cancelled", fsm.Skipped: "skipped",
}

// checkOf returns the check run of a notification. Its external ID names the job or build that a re-run retries.
func (nt *Notifier) checkOf(ctx context.Context, status forge.Status, n *fsm.Notification) forge.Check {
	s, _ := nt.cfg.Watch()
	check := forge.Check{Status: status, ExternalID: fmt.Sprint(n.Build.ID), Conclusion: conclusions[n.Build.Result()]}
	if j := n.Job; j != nil {
		check.ExternalID, check.Conclusion = j.Job.String(), conclusions[j.Status]
		if j.Workflow != "" && isCheckName(j.Name) {
			check.Name, check.FormerName = j.Name, status.Name
		}
		if j.Matrix > 0 {
			check.ExternalID = fmt.Sprint(j.Job.Build)
		}
		if j.Allowed {
			check.Conclusion = "neutral"
		}
		if check.Conclusion == "" { // a job's status is not sent again when the job starts
			check.State = fsm.Running
		}
	}
	var r report
	r.line("[Details in narwhal](%s)", status.URL)
	if check.Conclusion != "" {
		nt.addDetails(ctx, &check, &r, s, n)
	}
	check.Summary = r.text(forge.MaxCheckSummary)
	return check
}

// isCheckName reports whether a check run can have a name. Unlike that of a commit status, it can contain emoji.
func isCheckName(name string) bool {
	return utf8.RuneCountInString(name) <= maxStatusName && !strings.ContainsFunc(name, unicode.IsControl)
}

// addDetails adds the failures, annotations and summaries of the jobs that a check run describes. That of a build has
// the jobs without a check run of their own, and that of a matrix has the job with the most severe result.
func (nt *Notifier) addDetails(ctx context.Context, check *forge.Check, r *report, s *fsm.State, n *fsm.Notification) {
	var jobs []*fsm.Job
	if n.Job == nil {
		r.failedJobs(s, n.Build, check.URL)
		target, _ := s.NotificationTarget(n.To)
		for j := range s.Jobs(n.Build.ID) {
			if target != nil && !target.JobStatuses && j.Kind == fsm.KindRun && j.Spec.Workflow == nil {
				jobs = append(jobs, j)
			}
		}
	} else if j, ok := s.Job(n.Job.Job); ok && !n.Job.Pipeline {
		r.failure(j)
		jobs = []*fsm.Job{j}
	}
	ctx, cancel := context.WithTimeout(ctx, annotationTimeout)
	defer cancel()
	for _, j := range jobs {
		if a, ok := j.Current(); ok && j.Status.Terminal() && nt.cfg.Annotations != nil {
			addAnnotations(check, r, nt.cfg.Annotations(ctx, j.ID, a))
		}
	}
	for _, j := range jobs { // last, because an unclosed block in a summary hides the text after it
		r.line("\n%s", j.Summary)
	}
}

var annotationLevels = map[string]string{outline.Error: "failure", outline.Warning: "warning", outline.Notice: "notice"}

// addAnnotations attaches the annotations to their files. GitHub requires a file, so the others go into the summary.
func addAnnotations(check *forge.Check, r *report, annotations []outline.Annotation) {
	for _, a := range annotations {
		message := cmp.Or(a.Message, a.Title, a.Level)
		path, ok := outline.RepoPath(a.File)
		if ok && len(check.Annotations) < forge.MaxAnnotations {
			check.Annotations = append(check.Annotations, forge.Annotation{
				Level: annotationLevels[a.Level], Path: path, Line: a.Line, EndLine: a.EndLine, Title: a.Title, Message: message,
			})
			continue
		}
		r.line("\n%s %s", a.Level, code(outline.Location(a.File, a.Line, a.Column)+" "+a.Title))
		r.block(message)
	}
}
