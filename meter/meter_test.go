package meter

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// fixture is a state and a Meter that receives its events.
type fixture struct {
	t     *testing.T
	state *fsm.State
	meter *Meter
	now   time.Time
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, state: fsm.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	f.meter = New(Config{
		State: func() *fsm.State { return f.state },
		Standing: func() RaftStats {
			return RaftStats{Leads: true, HasLeader: true, HasLog: true, Term: 7, LastIndex: 12, Committed: 11,
				Applied: 10, LastContact: 250 * time.Millisecond, Voters: 3, AliveVoters: 2, Alive: 4, Silent: 1, BusyCPU: 1500, UsedMemory: 1024}
		},
		Stores: func() []Store { return []Store{{Name: "logs", Bytes: 5, Budget: 9}} },
		Disk:   func() (float64, bool) { return .5, true },
		Now:    func() time.Time { return f.now },
	})
	return f
}

// apply advances the clock and applies a command.
func (f *fixture) apply(after time.Duration, c fsm.Command) {
	f.t.Helper()
	f.now = f.now.Add(after)
	c.At = f.now
	next, results := fsm.Apply(f.state, f.state.Index()+1, 7, []fsm.Command{c})
	if results[0].Err != nil {
		f.t.Fatal(results[0].Err)
	}
	f.state = next
	for b, event := range next.LastEntryEvents() {
		f.meter.Turns.Count(next, b, event)
	}
}

func (f *fixture) ref(job fsm.JobID) fsm.AttemptRef {
	j, _ := f.state.Job(job)
	a, ok := j.Current()
	if !ok {
		f.t.Fatalf("job %s has no attempt", job)
	}
	return j.Ref(a)
}

// populatedFixture has one build that ended with an error and one whose plan job is queued.
func populatedFixture(t *testing.T) *fixture {
	f := newFixture(t)
	commit := fsm.Commit{Repo: "api", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventPush}
	f.apply(0, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "a", Name: "host-a", Incarnation: 1,
		Executor: "docker", Capacity: pipeline.Resources{CPU: 4000, Memory: 8 << 30, Disk: 1 << 40}}}})
	f.apply(0, fsm.Command{AddBuild: &fsm.AddBuild{Key: "1", Commit: commit}})
	plan := fsm.JobID{Build: 1}
	f.apply(2*time.Second, fsm.Command{AssignJob: &fsm.AssignJob{Job: plan, N: 1, Node: "a", Incarnation: 1}})
	f.apply(20*time.Millisecond, fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: f.ref(plan)}})
	ended := fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: f.ref(plan),
		Outcome: fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: "no narwhal.yml"}}}
	f.apply(3*time.Second, ended)
	f.apply(time.Second, ended) // a duplicate must be counted only once
	f.apply(0, fsm.Command{AddBuild: &fsm.AddBuild{Key: "2", Commit: commit}})
	f.now = f.now.Add(90 * time.Second)
	return f
}

func TestMetrics(t *testing.T) {
	f := populatedFixture(t)
	f.meter.Committed(3 * time.Millisecond)
	f.wantMetrics(t, map[string]string{
		`narwhal_builds{status="errored"}`: "1", `narwhal_builds{status="queued"}`: "1", `narwhal_builds{status="passed"}`: "0",
		`narwhal_jobs_open{status="queued"}`: "1", "narwhal_queue_jobs": "1", "narwhal_queue_oldest_seconds": "90",
		`narwhal_node_capacity_cpu_cores{name="host-a",node="a"}`: "4", `narwhal_placed_jobs{name="host-a",node="a"}`: "0",
		"narwhal_is_leader": "1", "narwhal_raft_term": "7", "narwhal_raft_applied_index": "10", "narwhal_raft_leader_last_contact_seconds": "0.25",
		`narwhal_raft_voters{alive="false"}`: "1", `narwhal_raft_voters{alive="true"}`: "2", `narwhal_gossip_members{alive="false"}`: "1",
		`narwhal_store_bytes{store="logs"}`: "5", "narwhal_disk_used_ratio": "0.5", "narwhal_disk_full": "1",
		"narwhal_machine_busy_cpu_cores": "1.5", "narwhal_machine_used_memory_bytes": "1024",
		`narwhal_builds_accepted_total{event="push"}`: "2", "narwhal_job_queue_seconds_sum": "2", "narwhal_job_start_seconds_sum": "0.02",
		`narwhal_build_duration_seconds_sum{status="errored"}`: "5.02", `narwhal_build_duration_seconds_count{status="errored"}`: "1",
		`narwhal_attempts_ended_total{cause="config",status="errored"}`: "1", "narwhal_log_commit_seconds_count": "1",
	})
}

// TestBuildMetricsFollowOutcome runs a build in which nothing runs, and two with a manual job. One of those is rejected
// after an hour.
func TestBuildMetricsFollowOutcome(t *testing.T) {
	f := populatedFixture(t)
	f.apply(0, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	manual := pipeline.Job{Name: "a", When: pipeline.When{Manual: true}}
	for i, job := range []pipeline.Job{{Name: "a", Skip: "not a tag"}, manual, manual} {
		commit := fsm.Commit{Repo: "api", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventManual}
		f.apply(0, fsm.Command{AddBuild: &fsm.AddBuild{Key: strings.Repeat("k", i+1), Commit: commit}})
		plan := fsm.JobID{Build: fsm.BuildID(3 + i)}
		f.apply(time.Second, fsm.Command{AssignJob: &fsm.AssignJob{Job: plan, N: 1, Node: "a", Incarnation: 1}})
		f.apply(time.Second, fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: f.ref(plan),
			Outcome: fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}}}})
	}
	f.apply(time.Hour, fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: 4, Seq: 1}, By: "otter"}})
	f.wantMetrics(t, map[string]string{
		`narwhal_builds{status="skipped"}`: "1", `narwhal_builds{status="passed"}`: "0",
		`narwhal_builds{status="running"}`: "1", "narwhal_builds_awaiting_approval": "1",
		`narwhal_build_duration_seconds_count{status="skipped"}`: "1",
		`narwhal_build_duration_seconds_sum{status="canceled"}`:  "2",
	})
}

func (f *fixture) wantMetrics(t *testing.T, values map[string]string) {
	t.Helper()
	w := httptest.NewRecorder()
	f.meter.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	got := make(map[string]string)
	for line := range strings.Lines(w.Body.String()) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), " "); ok && line[0] != '#' {
			got[name] = value
		}
	}
	for name, want := range values {
		if got[name] != want {
			t.Errorf("%s is %q, want %s", name, got[name], want)
		}
	}
	if t.Failed() {
		t.Log(w.Body.String())
	}
}

// A node removed from the Raft configuration has a stale state in which a job stays queued forever.
func TestNoStateMetricsWithoutRaftLog(t *testing.T) {
	f := populatedFixture(t)
	c := &stateCollector{Config{State: func() *fsm.State { return f.state },
		Standing: func() RaftStats { return RaftStats{} }, Now: func() time.Time { return f.now }}}
	if n := testutil.CollectAndCount(c); n != 0 {
		t.Errorf("%d metrics from a stale state, want 0", n)
	}
}

// TestConventions runs Prometheus's linter for names, units and help texts.
func TestConventions(t *testing.T) {
	f := populatedFixture(t)
	f.request("GET /things/{id}", "GET", "/things/7",
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	_, span := f.meter.Calls.Tracer().Tracer("t").Start(t.Context(), "POST /v1.41/containers/3f/start")
	span.End()
	problems, err := testutil.GatherAndLint(f.meter.registry)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "narwhal_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func (f *fixture) request(pattern, method, path string, handler http.HandlerFunc) *httptest.ResponseRecorder {
	mux := http.NewServeMux()
	mux.HandleFunc(pattern, handler)
	w := httptest.NewRecorder()
	f.meter.Requests.Wrap(mux).ServeHTTP(w, httptest.NewRequest(method, path, nil))
	return w
}

func TestRequests(t *testing.T) {
	f := newFixture(t)
	f.request("GET /things/{id}", "GET", "/things/7",
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	f.request("/things/{id}", "BREW", "/things/8", func(w http.ResponseWriter, _ *http.Request) {
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error("cannot flush through the metrics wrapper:", err)
		}
	})
	f.request("/", "GET", "/made/up/by/anybody", http.NotFound)
	for _, want := range [][3]string{{"/things/{id}", "GET", "418"}, {"/things/{id}", "other", "200"}, {"/", "GET", "404"}} {
		if n := testutil.CollectAndCount(f.meter.Requests.duration); n != 3 {
			t.Fatalf("%d series, want 3", n)
		}
		if !f.meter.Requests.duration.DeleteLabelValues(want[:]...) {
			t.Errorf("no request is counted as %v", want)
		}
		f.meter.Requests.duration.WithLabelValues(want[:]...)
	}
}

func TestCalls(t *testing.T) {
	for name, want := range map[string]string{
		"GET /_ping":                            "GET _ping",
		"POST /v1.41/containers/create":         "POST containers/create",
		"POST /v1.41/containers/3f9c/start":     "POST containers/start",
		"DELETE /v1.41/containers/3f9c":         "DELETE containers",
		"GET /v1.41/images/docker.io/a/go/json": "GET images/json",
		"DELETE /v1.41/images/secret/name":      "DELETE images",
		"GET /v1.41/networks/n":                 "GET networks",
	} {
		if got := callLabel(name); got != want {
			t.Errorf("callLabel(%s) = %q, want %q", name, got, want)
		}
	}
	f := newFixture(t)
	_, span := f.meter.Calls.Tracer().Tracer("t").Start(t.Context(), "GET /v1.41/info")
	span.RecordError(errors.New("no such engine"))
	span.SetStatus(1, "no such engine")
	span.End()
	if !f.meter.Calls.duration.DeleteLabelValues("GET info", "error") {
		t.Error("the failed call was not counted as an error")
	}
}
