package web

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

// logView is a job's log as a page, of one attempt.
type logView struct {
	Job       api.Job
	Repo      string
	Message   string // the commit's
	N         int    // the attempt; 0 where the job has none yet
	Attempt   api.Attempt
	Status    fsm.Status
	Live      bool // more may come
	Newer     int  // the attempt after this one; 0 where there is none
	Groups    []*logGroup
	Steps     []logStep
	Lines     int
	Partial   map[int]int // by step, the number of its unfinished line
	Failure   int         // the last line of the first step that failed; 0 where none did
	ReadError string      // the log, or a part of it, can't be had
	Raw       string
	Stream    string
	Heads     string // where the page's words on the attempt and its steps are had anew
	More      string // where lines are had that are left out here
	Find      string // where they are searched
}

// logStep is how a step of the attempt stands.
type logStep struct {
	N        int // joblog.Narwhal for what is before the first step
	Name     string
	Status   fsm.Status // empty where there is nothing to say
	Allowed  bool
	ExitCode int
	Took     string

	CPUTime    time.Duration // 0 where it isn't known, as its memory
	PeakMemory int64         // bytes, of its largest process
}

// logGroup is what a step has printed in one go.
type logGroup struct {
	logStep
	First bool // it is the step's first group: its ID is the step's
	Open  bool
	Parts []logPart
	lines book.Group
}

// attemptOf begins the view: all that can be said without the log.
func newLogView(s *fsm.State, j *fsm.Job, a fsm.Attempt, lastStep int) *logView {
	v := &logView{Job: api.ViewJob(s, j), N: a.N, Status: j.Status, Live: !j.Status.Terminal()}
	if b, ok := s.Build(j.ID.Build); ok {
		v.Repo, v.Message = b.Commit.Repo, b.Commit.Message
	}
	base := "/jobs/" + j.ID.String()
	v.Raw = fmt.Sprintf("%s%s/logs?attempt=%d", prefix, base, max(a.N, 1))
	v.Heads, v.More, v.Find = base+"/log/heads", base+"/log/lines", prefix+base+"/logs/search"
	if a.N > 0 { // without it they go by the current one, which the page may yet come to show
		v.Attempt, v.Status, v.Live = v.Job.Attempts[a.N-1], a.Status, !a.Status.Terminal()
		query := fmt.Sprintf("?attempt=%d", a.N)
		v.Heads, v.More, v.Find = v.Heads+query, v.More+query, v.Find+query
		if a.N < len(j.Attempts) {
			v.Newer = a.N + 1
		}
	}
	v.Steps = stepStatuses(&v.Job, a, lastStep)
	return v
}

// stepsOf says how an attempt's steps stand; seen is the last one that has printed.
// What a step came to is known once the attempt has ended.
func stepStatuses(job *api.Job, a fsm.Attempt, lastStep int) []logStep {
	pending := a.Asks()
	var out []logStep
	for i, name := range job.Steps {
		s := logStep{N: i, Name: job.StepTitles[i]}
		switch {
		case i < len(a.Steps) && a.Steps[i].Name == name:
			r := a.Steps[i]
			s.Status, s.Allowed, s.ExitCode, s.Took = r.Status, r.Allowed, r.ExitCode, elapsed(r.StartedAt, r.EndedAt)
			s.CPUTime, s.PeakMemory = r.CPUTime, r.PeakMemory
		case slices.Contains(pending, name):
			s.Status = fsm.Held
		case a.Status == fsm.Running && i == lastStep:
			s.Status = fsm.Running
		case i < lastStep:
			s.Status = ended
		}
		out = append(out, s)
	}
	return out
}

func (s logStep) failed() bool {
	return (s.Status == fsm.Failed || s.Status == fsm.Errored) && !s.Allowed
}

// arrange gives a log's groups their steps, and those that printed nothing a place.
func (v *logView) arrange(log *book.Book) {
	v.Lines, v.Partial = log.Lines(), log.Unfinished()
	next := 0
	empty := func(upTo int) {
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
			g.Name = "Steps side by side"
		case g.N >= len(v.Steps):
			g.Name = fmt.Sprintf("Step %d", g.N+1) // a job may write to its own log
		default:
			empty(g.N)
			if g.First = g.N == next; g.First {
				next++
			}
			g.logStep = v.Steps[g.N]
		}
		v.Groups = append(v.Groups, g)
	}
	empty(len(v.Steps))
	v.Failure = firstFailureLine(log, v.Steps)
	failed := slices.ContainsFunc(v.Groups, func(g *logGroup) bool { return g.failed() })
	for _, g := range v.Groups {
		g.Open = !failed || g.failed() || g.N == book.Mixed
	}
}

// failureIn is the last line of the first step that failed, of what that printed in one go.
func firstFailureLine(log *book.Book, steps []logStep) int {
	for _, g := range log.Groups() {
		if g.Step >= 0 && g.Step < len(steps) && steps[g.Step].failed() && g.Last > 0 {
			return g.Last
		}
	}
	for _, s := range steps { // it has printed among others alone
		if s.failed() && log.Last(s.N) > 0 {
			return log.Last(s.N)
		}
	}
	return 0
}

// askedLog finds the job and the attempt that a page is asked for: the current one where
// it names none, the zero one where the job has none yet.
func requestedAttempt(r *http.Request) (*fsm.Job, fsm.Attempt, *api.Problem) {
	id, err := fsm.ParseJobID(r.PathValue("id"))
	if err != nil {
		return nil, fsm.Attempt{}, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid, "%s", err)
	}
	j, ok := api.StateOf(r.Context()).Job(id)
	if !ok {
		return nil, fsm.Attempt{}, newProblem(http.StatusNotFound, api.CodeNotFound, "there is no job %s: see the jobs of build %d", id, id.Build)
	}
	n := len(j.Attempts)
	if text := r.URL.Query().Get("attempt"); text != "" {
		if n, err = strconv.Atoi(text); err != nil || n < 1 || n > len(j.Attempts) {
			return nil, fsm.Attempt{}, newProblem(http.StatusNotFound, api.CodeNotFound, "job %s has no attempt %.20q: it has %d", id, text, len(j.Attempts))
		}
	}
	if n == 0 {
		return j, fsm.Attempt{}, nil
	}
	return j, j.Attempts[n-1], nil
}

func (p *Pages) jobLog(w http.ResponseWriter, r *http.Request) {
	j, a, problem := requestedAttempt(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	log, readErr := &book.Book{}, error(nil)
	if a.N > 0 {
		log, readErr = p.api.Book(r.Context(), j.ID, a, 0)
	}
	v := newLogView(api.StateOf(r.Context()), j, a, log.Seen())
	if readErr != nil {
		v.ReadError = readErr.Error()
	}
	v.arrange(log)
	v.fill(log)
	v.Stream = fmt.Sprintf("%s/jobs/%s/logs/stream?format=html&offset=%d", prefix, j.ID, log.Offset())
	switch {
	case r.URL.Query().Get("attempt") != "":
		v.Stream += fmt.Sprintf("&attempt=%d", a.N)
	case a.N > 0: // who watches the job goes on to its next attempt
		v.Stream += fmt.Sprintf("&last=%d/%d", a.N, log.Offset())
		v.Live = !j.Status.Terminal()
	}
	p.page(w, r, "log", fmt.Sprintf("%s · build %d", j.Name, j.ID.Build), v)
}

// logHeads is the part of a log's page that changes while lines are added to it.
func (p *Pages) logHeads(w http.ResponseWriter, r *http.Request) {
	j, a, problem := requestedAttempt(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	seen, err := strconv.Atoi(r.URL.Query().Get("seen"))
	if err != nil {
		seen = joblog.Narwhal
	}
	v := newLogView(api.StateOf(r.Context()), j, a, seen)
	if slices.ContainsFunc(v.Steps, logStep.failed) {
		log, _ := p.api.Book(r.Context(), j.ID, a, 0) // without it there is nothing to jump to
		v.Failure = firstFailureLine(log, v.Steps)
	}
	p.renderPart(w, "log", "heads", v)
}
