package web

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

// logView is the data for the parts in log.html: the log of one attempt.
type logView struct {
	Job       api.Job
	Trust     grant.Trust
	Lacks     []grant.Withheld // what the job runs without, which can explain a failure
	N         int              // attempt number; 0 if the job has no attempt yet
	Attempt   api.Attempt
	Status    fsm.Status
	Live      bool // more output may follow
	Newer     int  // number of the next attempt; 0 if there is none
	Groups    []*logGroup
	Steps     []logStep
	Lines     int
	Partial   map[int]int // line number of each step's unfinished line
	Cause     *causeView  // nil if there is nothing to show
	Failure   int         // see causeView.failureLine
	ReadError string      // why the log, or part of it, is unavailable
	Raw       string
	Stream    string
	Heads     string // URL that returns the current attempt and step headers
	More      string // URL that returns omitted lines
	Find      string // URL that searches the log
	Toggle    string // URL of this page with timestamps switched on or off

	format lineFormat
}

// Timestamps reports whether the page shows the time of each line.
func (v *logView) Timestamps() bool { return v.format.timestamps }

// setFormat applies the line format that r requests.
func (v *logView) setFormat(r *http.Request) {
	toggled := url.Values{}
	if attempt := r.URL.Query().Get("attempt"); attempt != "" {
		toggled.Set("attempt", attempt)
	}
	switch v.format = requestedFormat(r); {
	case !v.format.timestamps:
		toggled.Set("timestamps", "1")
	case strings.Contains(v.More, "?"):
		v.More += "&timestamps=1"
	default:
		v.More += "?timestamps=1"
	}
	v.Toggle = (&url.URL{Path: jobURL(v.Job.ID), RawQuery: toggled.Encode()}).String()
}

// logStep is the status of one step of the attempt.
type logStep struct {
	N        int // joblog.Narwhal for output before the first step
	Name     string
	Status   fsm.Status // empty if unknown
	Allowed  bool
	Restored bool
	ExitCode int
	Took     string

	NotRunHere bool

	CPUTime    time.Duration // 0 if unknown
	PeakMemory int64         // bytes used by the largest process; 0 if unknown
}

// logGroup is a run of consecutive lines from one step.
type logGroup struct {
	logStep
	First    bool // the step's first group, which gets the step's HTML ID
	Open     bool
	Sections []*logSection
	lines    book.Group
}

// newLogView returns a view with everything that does not require reading the log.
func newLogView(s *fsm.State, job api.Job, a fsm.Attempt) *logView {
	v := &logView{Job: job, N: a.N, Status: job.Status, Live: !job.Status.Terminal()}
	j, _ := s.Job(job.ID)
	if b, ok := s.Build(job.Build); ok {
		g := s.JobGrant(b, j)
		v.Trust, v.Lacks = g.Trust(), g.Withheld
	}
	base := "/jobs/" + j.ID.String()
	v.Raw = fmt.Sprintf("%s%s/logs?attempt=%d", prefix, base, max(a.N, 1))
	v.Heads, v.More, v.Find = base+"/log/heads", base+"/log/lines", prefix+base+"/logs/search"
	if a.N > 0 { // without an attempt number, the URLs follow the current attempt once there is one
		v.Attempt, v.Status, v.Live = v.Job.Attempts[a.N-1], a.Status, !a.Status.Terminal()
		query := fmt.Sprintf("?attempt=%d", a.N)
		v.Heads, v.More, v.Find = v.Heads+query, v.More+query, v.Find+query
		if a.N < len(j.Attempts) {
			v.Newer = a.N + 1
		}
	}
	v.Steps = stepStatuses(&v.Job, a, joblog.Narwhal, nil)
	return v
}

// stepStatuses returns the status of each step of an attempt. lastStep is the last step that has produced output.
// Step results are known only after the attempt has ended.
func stepStatuses(job *api.Job, a fsm.Attempt, lastStep int, headings []outline.Heading) []logStep {
	if job.Workflow != "" {
		return workflowSteps(job, a, headings)
	}
	pending := a.PendingApprovals()
	var out []logStep
	for i, name := range job.Steps {
		s := logStep{N: i, Name: job.StepTitles[i]}
		switch {
		case i < len(a.Steps) && a.Steps[i].Name == name:
			s.setResult(a.Steps[i])
		case slices.Contains(pending, name):
			s.Status = fsm.Held
		case a.Status == fsm.Running && i == lastStep:
			s.Status = fsm.Running
		case i < lastStep:
			s.Status = statusEnded
		}
		out = append(out, s)
	}
	return out
}

func (s *logStep) setResult(r fsm.StepResult) {
	s.Status, s.Allowed, s.ExitCode, s.Took = r.Status, r.Allowed, r.ExitCode, elapsed(r.StartedAt, r.EndedAt)
	s.CPUTime, s.PeakMemory, s.Restored = r.CPUTime, r.PeakMemory, r.Restored
	s.NotRunHere = r.Cause == fsm.CauseNotRunHere
}

func (s *logStep) failed() bool {
	return isFailure(s.Status) && !s.Allowed
}

// arrange assigns the log's groups to steps and adds empty groups for steps without output.
func (v *logView) arrange(log *book.Index) {
	v.Lines, v.Partial = log.Lines(), log.Unfinished()
	next := 0
	addEmptyGroups := func(upTo int) {
		for ; next < upTo; next++ {
			if v.Steps[next].Status != "" {
				v.Groups = append(v.Groups, &logGroup{logStep: v.Steps[next], First: true})
			}
		}
	}
	for _, lines := range log.Groups() {
		g := &logGroup{logStep: logStep{N: lines.Step}, lines: lines}
		switch {
		case g.N == joblog.Narwhal:
			g.Name = "Preparing"
		case g.N == book.Mixed:
			g.Name = "Parallel steps"
		case g.N >= len(v.Steps):
			g.Name = fmt.Sprintf("Step %d", g.N+1) // a job can write records to its own log
		default:
			addEmptyGroups(g.N)
			if g.First = g.N == next; g.First {
				next++
			}
			g.logStep = v.Steps[g.N]
		}
		v.Groups = append(v.Groups, g)
	}
	addEmptyGroups(len(v.Steps))
	failed := slices.ContainsFunc(v.Groups, func(g *logGroup) bool { return g.failed() })
	for _, g := range v.Groups {
		g.Open = !failed || g.failed() || g.N == book.Mixed
	}
}

// addCause adds the cause of the attempt's failure, and its annotations.
func (p *Pages) addCause(r *http.Request, v *logView) {
	v.Cause = p.cause(r, v.Job.ID, v.N)
	v.Failure = v.Cause.failureLine()
}

// requestedAttempt returns the job in a request's path, and the attempt that the request names.
func requestedAttempt(r *http.Request) (*fsm.Job, fsm.Attempt, *api.Problem) {
	id, _ := fsm.ParseJobID(r.PathValue("id")) // findAttempt reports the error
	return findAttempt(r, id.Build, r.PathValue("id"))
}

// findAttempt returns a job and the attempt that r names. The default is the current attempt, or the zero Attempt if
// the job has none yet. build must be the build in r's path: the caller's access is checked only for that one.
func findAttempt(r *http.Request, build fsm.BuildID, job string) (*fsm.Job, fsm.Attempt, *api.Problem) {
	id, err := fsm.ParseJobID(job)
	if err != nil {
		return nil, fsm.Attempt{}, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid, "%s", err)
	}
	j, ok := api.StateOf(r.Context()).Job(id)
	if !ok || id.Build != build {
		return nil, fsm.Attempt{}, newProblem(http.StatusNotFound, api.CodeNotFound,
			"job %s not found; see the jobs of build %d", id, build)
	}
	n := len(j.Attempts)
	if text := r.URL.Query().Get("attempt"); text != "" {
		if n, err = strconv.Atoi(text); err != nil || n < 1 || n > len(j.Attempts) {
			return nil, fsm.Attempt{}, newProblem(http.StatusNotFound, api.CodeNotFound,
				"job %s has no attempt %.20q (attempts: %d)", id, text, len(j.Attempts))
		}
	}
	if n == 0 {
		return j, fsm.Attempt{}, nil
	}
	return j, j.Attempts[n-1], nil
}

// readLog adds the cause, the lines that the page starts with, and the URL of the stream that continues them.
func (p *Pages) readLog(r *http.Request, v *logView, a fsm.Attempt) {
	log, readErr := &book.Index{}, error(nil)
	if a.N > 0 {
		log, readErr = p.api.LogIndex(r.Context(), v.Job.ID, a, 0)
	}
	v.Steps = stepStatuses(&v.Job, a, log.HighestStep(), log.Outline().Headings)
	if readErr != nil {
		v.ReadError = readErr.Error()
	}
	p.addCause(r, v) // after the log is read, because this waits only briefly for it
	v.setFormat(r)
	v.arrange(log)
	v.fill(log)
	v.Stream = fmt.Sprintf("%s/jobs/%s/logs/stream?format=html&offset=%d", prefix, v.Job.ID, log.Offset())
	switch {
	case r.URL.Query().Get("attempt") != "":
		v.Stream += fmt.Sprintf("&attempt=%d", a.N)
	case a.N > 0: // no attempt was requested, so follow the job into its next attempt
		v.Stream += fmt.Sprintf("&last=%d/%d", a.N, log.Offset())
		v.Live = !v.Job.Status.Terminal()
	}
}

// logHeaders serves the attempt and step headers of a log, which change while the job runs.
func (p *Pages) logHeaders(w http.ResponseWriter, r *http.Request) {
	j, a, problem := requestedAttempt(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	lastStep, err := strconv.Atoi(r.URL.Query().Get("seen"))
	if err != nil {
		lastStep = joblog.Narwhal
	}
	state := api.StateOf(r.Context())
	v := newLogView(state, api.ViewJob(state, j), a)
	var headings []outline.Heading
	if v.Job.Workflow != "" {
		headings = p.loggedSteps(r, j.ID, a)
	}
	v.Steps = stepStatuses(&v.Job, a, lastStep, headings)
	if a.Status.Terminal() && a.Status != fsm.Passed {
		p.addCause(r, v)
	}
	p.renderPart(w, "heads", v)
}
