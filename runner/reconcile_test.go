package runner

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output in the test scripts")

// A script is a list of cases. Each case has the node's attempts ("have"), the assignments ("want"), a line of
// dashes, and the expected actions. An attempt is written as JOB#N@TOKEN.
func TestReconcileScripts(t *testing.T) {
	paths, err := filepath.Glob("testdata/reconcile/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("scripts: %v, %v", paths, err)
	}
	for _, path := range paths {
		script, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		got := runScript(t, string(script))
		if *rewrite {
			if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
				t.Fatal(err)
			}
		} else if !bytes.Equal([]byte(got), script) {
			t.Errorf("%s: got\n%s", path, got)
		}
	}
}

func runScript(t *testing.T, script string) string {
	t.Helper()
	var out strings.Builder
	have, want := map[fsm.AttemptRef]state{}, link.Wanted{}
	inWant, done := false, false
	for line := range strings.Lines(script) {
		text := strings.TrimSpace(line)
		fields := strings.Fields(text)
		switch {
		case text == "":
			if done {
				out.WriteString("\n")
			}
			have, want, inWant, done = map[fsm.AttemptRef]state{}, link.Wanted{}, false, false
			continue
		case done:
			continue // skip the expected output
		case text == "----":
			done = true
			out.WriteString(line)
			for _, a := range reconcile(have, want) {
				fmt.Fprintf(&out, "%s %s\n", a.verb, a.ref)
			}
			continue
		case fields[0] == "want":
			inWant = true
			if strings.Contains(fields[1], "/") {
				scan(t, fields[1], "%d/%d", &want.Epoch, &want.Index)
			} else {
				scan(t, fields[1], "%d", &want.Index)
			}
		case strings.HasPrefix(text, "#") || fields[0] == "have":
		case inWant:
			a := link.Assignment{Ref: parseRef(t, fields[0])}
			for _, f := range fields[1:] {
				a.Cancel = a.Cancel || f == "cancel"
				if f == "work" {
					a.Work = &link.Work{}
				}
			}
			want.Attempts = append(want.Attempts, a)
		default:
			have[parseRef(t, fields[0])] = parseState(t, fields[1])
		}
		out.WriteString(line)
	}
	return out.String()
}

func scan(t *testing.T, text, format string, to ...any) {
	t.Helper()
	if _, err := fmt.Sscanf(text, format, to...); err != nil {
		t.Fatalf("%q does not match %s: %v", text, format, err)
	}
}

func parseRef(t *testing.T, text string) (r fsm.AttemptRef) {
	t.Helper()
	if strings.Contains(text, "/") {
		scan(t, text, "%d.%d#%d@%d/%d", &r.Job.Build, &r.Job.Seq, &r.N, &r.Token.Epoch, &r.Token.Index)
	} else {
		scan(t, text, "%d.%d#%d@%d", &r.Job.Build, &r.Job.Seq, &r.N, &r.Token.Index)
	}
	return r
}

func parseState(t *testing.T, text string) state {
	t.Helper()
	for s := running; s <= dropped; s++ {
		if s.String() == text {
			return s
		}
	}
	t.Fatalf("unknown state %q", text)
	return 0
}

// model is one node and the cluster's view of three jobs, for a property test. The node uses the real reconcile and
// finalOutcome; everything else is simulated.
type model struct {
	have    map[fsm.AttemptRef]state
	started map[fsm.AttemptRef]bool
	aborted map[fsm.AttemptRef]bool
	fenced  map[fsm.AttemptRef]bool
	results map[fsm.AttemptRef]fsm.Outcome

	index   uint64
	current map[fsm.JobID]link.Assignment // currently assigned to this node
	n       map[fsm.JobID]int
	history []link.Wanted // every assignment list so far; old ones stand for deposed leaders
}

func TestReconcileNeverRunsTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{have: map[fsm.AttemptRef]state{}, started: map[fsm.AttemptRef]bool{}, aborted: map[fsm.AttemptRef]bool{},
			fenced: map[fsm.AttemptRef]bool{}, results: map[fsm.AttemptRef]fsm.Outcome{},
			current: map[fsm.JobID]link.Assignment{}, n: map[fsm.JobID]int{}}
		m.commit()
		job := rapid.Custom(func(t *rapid.T) fsm.JobID {
			return fsm.JobID{Build: 1, Seq: rapid.Uint32Range(1, 3).Draw(t, "seq")}
		})
		t.Repeat(map[string]func(*rapid.T){
			"assign":    func(t *rapid.T) { m.assign(job.Draw(t, "job")) },
			"elsewhere": func(t *rapid.T) { delete(m.current, job.Draw(t, "job")); m.commit() },
			"cancel":    func(t *rapid.T) { m.cancel(job.Draw(t, "job")) },
			"newest":    func(t *rapid.T) { m.deliver(t, m.history[len(m.history)-1]) },
			"deposed":   func(t *rapid.T) { m.deliver(t, rapid.SampledFrom(m.history).Draw(t, "wish")) },
			"end":       func(t *rapid.T) { m.end(t, m.pick(t), fsm.Outcome{Status: fsm.Passed}) },
			"killed":    func(t *rapid.T) { m.end(t, m.pick(t), fsm.Outcome{Status: fsm.Failed}) },
			"ack":       func(t *rapid.T) { m.ack(m.pick(t)) },
			"refused":   func(t *rapid.T) { m.reject(m.pick(t)) },
			"fence":     func(*rapid.T) { m.fence() },
			"crash":     func(t *rapid.T) { m.crash(t) },
			"":          func(t *rapid.T) { m.check(t) },
		})
		m.checkConverges(t)
	})
}

// commit simulates committing one Raft log entry.
func (m *model) commit() {
	m.index++
	want := link.Wanted{Index: m.index}
	for seq := uint32(1); seq <= 3; seq++ {
		if a, ok := m.current[fsm.JobID{Build: 1, Seq: seq}]; ok {
			want.Attempts = append(want.Attempts, a)
		}
	}
	m.history = append(m.history, want)
}

func (m *model) assign(job fsm.JobID) {
	m.n[job]++
	m.current[job] = link.Assignment{Ref: fsm.AttemptRef{Job: job, N: m.n[job], Token: fsm.Token{Index: m.index + 1}}, Work: &link.Work{}}
	m.commit()
}

func (m *model) cancel(job fsm.JobID) {
	if a, ok := m.current[job]; ok {
		a.Cancel = true
		m.current[job] = a
		m.commit()
	}
}

func (m *model) deliver(t *rapid.T, want link.Wanted) {
	for _, a := range reconcile(maps.Clone(m.have), want) {
		switch a.verb {
		case start:
			if m.started[a.ref] {
				t.Fatalf("%s was started twice", a.ref)
			}
			for ref := range m.have {
				if ref.Job == a.ref.Job && ref.N > a.ref.N {
					t.Fatalf("%s was started after the newer %s", a.ref, ref)
				}
			}
			m.started[a.ref], m.have[a.ref] = true, running
		case cancel:
			m.have[a.ref] = canceling
		case abort:
			if a.ref.Token.Index > want.Index {
				t.Fatalf("%s was aborted by an assignment list older than the attempt", a.ref)
			}
			m.have[a.ref], m.aborted[a.ref] = aborting, true
		case refuse, reportLost:
			m.have[a.ref] = ended
			m.results[a.ref] = fsm.Outcome{Status: fsm.Errored}
		case resync:
			t.Fatalf("resync requested for %s, which has a job description", a.ref)
		}
	}
}

func (m *model) pick(t *rapid.T) fsm.AttemptRef {
	if len(m.have) == 0 {
		t.Skip("no attempts") // skips the action, not the test: rapid draws another
	}
	return rapid.SampledFrom(sortedByJob(m.have)).Draw(t, "attempt")
}

// end simulates the runner's handling of a finished job.
func (m *model) end(t *rapid.T, ref fsm.AttemptRef, o fsm.Outcome) {
	s := m.have[ref]
	if !s.alive() {
		return
	}
	result, report := finalOutcome(s, o)
	if !report {
		m.have[ref] = dropped
		return
	}
	if m.aborted[ref] {
		t.Fatalf("%s was superseded and reports %v", ref, result.Status)
	}
	if m.fenced[ref] && result.Cause != fsm.CauseNodeLost {
		t.Fatalf("%s was fenced and reports %v", ref, result.Status)
	}
	m.have[ref], m.results[ref] = ended, result
}

func (m *model) ack(ref fsm.AttemptRef) {
	if m.have[ref] != ended {
		return
	}
	m.have[ref] = closed
	if m.current[ref.Job].Ref == ref {
		delete(m.current, ref.Job)
		m.commit()
	}
}

// reject simulates a leader that rejects an outcome as stale without changing its assignments.
func (m *model) reject(ref fsm.AttemptRef) {
	if m.have[ref] == ended {
		m.have[ref] = dropped
	}
}

func (m *model) fence() {
	for ref, s := range m.have {
		if s.alive() && s < fencing {
			m.have[ref], m.fenced[ref] = fencing, true
		}
	}
}

// crash simulates a restart: pending stops are forgotten, and each running job is either adopted or lost.
func (m *model) crash(t *rapid.T) {
	for _, ref := range sortedByJob(m.have) {
		if !m.have[ref].alive() {
			continue
		}
		m.have[ref] = running
		delete(m.aborted, ref)
		delete(m.fenced, ref)
		if rapid.Bool().Draw(t, "gone") {
			m.end(t, ref, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost})
		}
	}
}

func (m *model) check(t *rapid.T) {
	alive := map[fsm.JobID]fsm.AttemptRef{}
	for ref, s := range m.have {
		if other, twice := alive[ref.Job]; s.alive() && twice {
			t.Fatalf("%s and %s are running concurrently", ref, other)
		}
		if s.alive() {
			alive[ref.Job] = ref
		}
	}
}

// checkConverges checks liveness: if the latest assignments are delivered and all running jobs end, every assignment
// completes.
func (m *model) checkConverges(t *rapid.T) {
	for range 5 {
		m.deliver(t, m.history[len(m.history)-1])
		for _, ref := range sortedByJob(m.have) {
			m.end(t, ref, fsm.Outcome{Status: fsm.Passed})
			m.ack(ref)
		}
		m.check(t)
	}
	if len(m.current) > 0 {
		t.Fatalf("still assigned: %v; local states: %v", m.current, m.have)
	}
}
