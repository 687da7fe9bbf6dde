package history

import (
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Query selects builds. Empty fields match every build.
type Query struct {
	Before  fsm.BuildID            // only builds with a lower ID
	After   fsm.BuildID            // only builds with a higher ID
	Visible func(repo string) bool // the caller's scope
	Repo    string
	Ref     string
	Status  fsm.Status // see hasStatus
	Event   fsm.Event
	Class   Class  // the build must have all of these classes
	Author  string // case-insensitive substring
	Text    string // case-insensitive substring of textOf or the author, or a prefix of the SHA
	SHA     string

	// Branch is like Ref, but also selects the pull requests from that branch; see branchTerm.
	Branch string
	// Workflow is one of fsm.WorkflowRun.Names. Status then applies to that run instead of the build.
	Workflow string

	// One of the build's jobs must have JobStatus and must have had its last attempt on JobNode.
	JobStatus fsm.Status
	JobNode   fsm.NodeID

	withRemoved bool // also select the archived builds of removed repositories
}

// Matches reports whether a build passes all of the query's conditions except those on its ID and its jobs.
func (q *Query) Matches(b *fsm.Build) bool {
	c := &b.Commit
	switch {
	case q.Repo != "" && c.Repo != q.Repo, q.Ref != "" && c.Ref != q.Ref, q.Workflow == "" && !q.hasStatus(b),
		q.Event != "" && c.Event != q.Event, q.SHA != "" && c.SHA != q.SHA,
		q.Visible != nil && !q.Visible(c.Repo), !q.Class.has(b), !q.matchesTerms(b):
		return false
	}
	return containsFold(c.Author, q.Author) && (containsFold(c.Author, q.Text) || containsFold(textOf(b), q.Text) ||
		strings.HasPrefix(c.SHA, strings.ToLower(q.Text)))
}

// hasStatus reports whether the query's status is the build's result, outcome or status. A build that awaits approval
// is therefore also running.
func (q *Query) hasStatus(b *fsm.Build) bool {
	return q.Status == "" || q.Status == b.Result() || q.Status == b.Outcome() ||
		q.Status == b.Status && !q.onlyResult()
}

// onlyResult reports whether the query's status must be the result. A build in which nothing ran has the status passed.
func (q *Query) onlyResult() bool { return q.Status == fsm.Passed }

func containsFold(text, part string) bool {
	return part == "" || strings.Contains(strings.ToLower(text), strings.ToLower(part))
}

// MatchesJob reports whether a job passes the query's conditions on jobs.
func (q *Query) MatchesJob(j *fsm.Job) bool {
	last, _ := j.Current()
	return q.matchesOutcome(jobOutcome{Status: j.Status, Node: last.Node})
}

func (q *Query) matchesOutcome(o jobOutcome) bool {
	return (q.JobStatus == "" || o.Status == q.JobStatus) && (q.JobNode == "" || o.Node == q.JobNode)
}

func (q *Query) selectsJobs() bool { return q.JobStatus != "" || q.JobNode != "" }

// Builds yields the builds that match q, newest first.
func (v *View) Builds(q Query) iter.Seq[*fsm.Build] {
	return func(yield func(*fsm.Build) bool) {
		for e := range v.Find(q) {
			if b, ok := v.Build(e); !ok || !yield(b) {
				return
			}
		}
	}
}

// Newest returns the newest build that matches q.
func (v *View) Newest(q Query) (Entry, bool) {
	for e := range v.Find(q) {
		return e, true
	}
	return Entry{}, false
}

// Find yields the entries of the builds that match q, newest first. It opens a segment only when the iteration has
// reached its range of IDs.
func (v *View) Find(q Query) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		archived := v.newMerger(q)
		for b := range v.stateBuilds(q.Repo, q.Before) {
			if b.ID <= q.After {
				break
			}
			if !q.Matches(b) || q.selectsJobs() && !slices.ContainsFunc(slices.Collect(v.state.Jobs(b.ID)), q.MatchesJob) {
				continue
			}
			if !archived.yieldAbove(b.ID, yield) || !yield(stateEntry(b)) {
				return
			}
		}
		archived.yieldAbove(q.After, yield)
	}
}

// stateBuilds is like fsm.State.Builds, but yields only the builds of repo unless that is empty. Some requests query
// every repository in turn.
func (v *View) stateBuilds(repo string, before fsm.BuildID) iter.Seq[*fsm.Build] {
	if repo == "" {
		return v.state.Builds(before)
	}
	if v.byRepo == nil {
		v.byRepo = make(map[string][]*fsm.Build)
		for b := range v.state.Builds(0) {
			v.byRepo[b.Commit.Repo] = append(v.byRepo[b.Commit.Repo], b)
		}
	}
	builds := v.byRepo[repo]
	for before != 0 && len(builds) > 0 && builds[0].ID >= before {
		builds = builds[1:]
	}
	return slices.Values(builds)
}

// merger iterates over the matching builds of all segments in descending order of ID.
type merger struct {
	view    *View
	query   Query
	next    int       // the first of view.segments that has not been opened
	cursors []*cursor // in ascending order of their current ID
}

func (v *View) newMerger(q Query) *merger {
	if q.Before == 0 {
		q.Before = math.MaxUint64
	}
	if visible := q.Visible; visible != nil { // every segment asks about the same repositories
		known := make(map[string]bool)
		q.Visible = func(repo string) bool {
			ok, cached := known[repo]
			if !cached {
				ok = visible(repo)
				known[repo] = ok
			}
			return ok
		}
	}
	return &merger{view: v, query: q}
}

// yieldAbove yields the remaining builds with an ID higher than floor. It returns false if the iteration must stop.
func (m *merger) yieldAbove(floor fsm.BuildID, yield func(Entry) bool) bool {
	for m.view.err == nil {
		top := floor
		if n := len(m.cursors); n > 0 {
			top = max(top, m.cursors[n-1].id())
		}
		switch {
		case m.next < len(m.view.segments) && m.view.segments[m.next].Last > top:
			m.openNext()
		case top == floor:
			return true
		default:
			c := m.cursors[len(m.cursors)-1]
			m.cursors = m.cursors[:len(m.cursors)-1]
			if !yield(c.segment.entry(c.position)) {
				return false
			}
			m.advance(c)
		}
	}
	return false
}

func (m *merger) openNext() {
	i := m.next
	if m.next++; m.view.segments[i].First >= m.query.Before {
		return
	}
	if s := m.view.open(i); s != nil {
		if c := m.view.newCursor(s, &m.query); c != nil {
			m.advance(c)
		}
	}
}

// advance moves a cursor to its next match and inserts it into the list, unless it has reached its end.
func (m *merger) advance(c *cursor) {
	if !c.previous() {
		return
	}
	i := len(m.cursors)
	for i > 0 && m.cursors[i-1].id() > c.id() {
		i--
	}
	m.cursors = slices.Insert(m.cursors, i, c)
}
