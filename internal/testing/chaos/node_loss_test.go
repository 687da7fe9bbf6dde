package chaos

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// between returns the span between two times, given in seconds.
func between(from, to int64) span { return span{time.Unix(from, 0), time.Unix(to, 0)} }

func injected(e effect, from, to int64, nodes ...fsm.NodeID) incident {
	return incident{span: between(from, to), effect: e, nodes: nodes}
}

// returning returns a readLog function that gives the same log and error for every attempt.
func returning(log string, failure error) func(context.Context, fsm.JobID, int, io.Writer) error {
	return func(_ context.Context, _ fsm.JobID, _ int, w io.Writer) error {
		_, err := io.WriteString(w, log)
		return errors.Join(err, failure)
	}
}

// lostJob returns a job whose attempts were lost on the given nodes.
func lostJob(nodes ...fsm.NodeID) api.Job {
	job := api.Job{ID: fsm.JobID{Build: 5, Seq: 1}, Kind: fsm.KindRun, Status: fsm.Errored, Cause: fsm.CauseNodeLost}
	for i, node := range nodes {
		job.Attempts = append(job.Attempts, api.Attempt{N: i + 1, Node: node, Status: fsm.Errored, Cause: fsm.CauseNodeLost})
	}
	return job
}

func TestLogOfLostAttempt(t *testing.T) {
	const (
		started  = "5.1 1 started 101000000000\n"
		late     = "5.1 1 started 106000000000\n"
		finished = started + "5.1 1 printed 102000000000\n"
		prefix   = "node a, attempt 1\nline 0\nline 1\n"
		gap      = prefix + "line 3\n"
		notice   = "40 bytes are missing here: the disk was full\n"
		openEnd  = prefix + "the end of the log of job 5.1, attempt 1, may be missing: node a was lost\n"
	)
	type counts struct{ broken, unreadable, incomplete int }
	var (
		accepted   = counts{}
		broken     = counts{broken: 1}
		unreadable = counts{unreadable: 1}
		incomplete = counts{incomplete: 1}

		kill      = injected(exited, 103, 105, "a")
		lateKill  = injected(exited, 108, 109, "a")
		wipe      = injected(diskLost, 105, 107, "a")
		lateWipe  = injected(diskLost, 111, 112, "a")
		partition = injected(unreachable, 101, 109, "a")
		earlyFull = injected(diskFull, 101, 103, "a")
		crash     = injected(powerLost, 103, 105, "a")
	)
	for _, tt := range []struct {
		name, ledger, log string
		err               error
		faults            timeline
		want              counts
	}{
		{"complete", finished, expectedOutput(), nil, nil, accepted},
		{"step never started", "", "", nil, nil, accepted},
		{"prefix of an interrupted step", started, prefix + "li", nil, timeline{kill}, accepted},

		{"not found", started, "", &api.Problem{Status: http.StatusNotFound, Code: api.CodeNotFound}, timeline{crash}, unreadable},
		{"node unreachable", started, "", &api.Problem{Status: http.StatusServiceUnavailable,
			Code: api.CodeNodeUnreachable}, timeline{crash}, unreadable},
		{"error after a prefix", started, prefix, io.ErrUnexpectedEOF, timeline{crash}, unreadable},
		{"error before the step started", "", "", io.ErrUnexpectedEOF, timeline{crash}, unreadable},
		{"not found after a prompt disk loss", started, "", io.ErrUnexpectedEOF, timeline{injected(diskLost, 102, 110, "a")}, incomplete},
		{"not found after a partition and a lost disk", started, "", io.ErrUnexpectedEOF, timeline{partition, lateWipe}, incomplete},
		{"not found after a late partition and a lost disk", started, "", io.ErrUnexpectedEOF,
			timeline{injected(unreachable, 105, 109, "a"), lateWipe}, unreadable},
		{"not found after a late disk loss", started, "", io.ErrUnexpectedEOF, timeline{injected(diskLost, 104, 110, "a")}, unreadable},

		{"repeated line", started, prefix + "line 1\n", nil, timeline{crash}, broken},
		{"unknown line", started, expectedOutput() + "line 10\n", nil, timeline{crash}, broken},
		{"zero bytes", started, prefix + "\x00\x00", nil, timeline{crash}, broken},
		{"first line missing", started, "line 1\n", nil, timeline{crash}, broken},
		{"unreported gap", started, gap, nil, timeline{crash}, broken},
		{"reported gap after a power loss", started, gap + notice, nil, timeline{crash}, incomplete},
		{"reported gap on a full disk", started, gap + notice, nil, timeline{injected(diskFull, 90, 102, "a")}, incomplete},
		{"reported gap, disk full before the step", late, notice + prefix, nil, timeline{earlyFull}, incomplete},
		{"reported gap, disk full before the build", late, notice + prefix, nil, timeline{injected(diskFull, 90, 95, "a")}, broken},
		{"first line missing, disk full before the step", late, notice + "line 1\n", nil, timeline{earlyFull}, broken},
		{"gap after a line, disk full before the step", late, prefix + notice, nil, timeline{earlyFull}, broken},
		{"reported gap, disk lost and power loss elsewhere", started, gap + notice, nil, timeline{wipe, injected(powerLost, 120, 121, "b")}, incomplete},
		{"reported gap, disk lost", started, gap + notice, nil, timeline{wipe}, broken},
		{"reported gap, disk lost and much later power loss", started, gap + notice, nil, timeline{wipe, injected(powerLost, 200, 201, "b")}, broken},
		{"reported gap, disk lost and power loss before the step", late, gap + notice, nil, timeline{wipe, injected(powerLost, 101, 102, "b")}, broken},
		{"notice, disk lost and power loss before the step", late, notice + prefix, nil, timeline{wipe, injected(powerLost, 101, 102, "b")}, incomplete},
		{"unreported gap, disk lost and power loss elsewhere", started, gap, nil, timeline{wipe, injected(powerLost, 120, 121, "b")}, broken},
		{"reported gap, partition, disk lost after the build and power loss elsewhere", started, gap + notice, nil,
			timeline{partition, lateWipe, injected(powerLost, 120, 121, "b")}, incomplete},
		{"unreported gap, partition, disk lost after the build and power loss elsewhere", started, gap, nil,
			timeline{partition, lateWipe, injected(powerLost, 120, 121, "b")}, broken},
		{"reported gap, disk lost after the build and power loss elsewhere", started, gap + notice, nil,
			timeline{lateWipe, injected(powerLost, 120, 121, "b")}, broken},
		{"reported gap, partition and disk lost after the build", started, gap + notice, nil, timeline{partition, lateWipe}, broken},
		{"reported gap, partition, disk lost much later and power loss elsewhere", started, gap + notice, nil,
			timeline{partition, injected(diskLost, 130, 131, "a"), injected(powerLost, 140, 141, "b")}, broken},
		{"reported gap after a kill", started, gap + notice, nil, timeline{kill}, broken},
		{"reported gap, power loss elsewhere", started, gap + notice, nil, timeline{injected(powerLost, 103, 105, "b")}, broken},
		{"reported gap, earlier power loss", started, gap + notice, nil, timeline{injected(powerLost, 90, 100, "a")}, broken},
		{"reported gap, much later power loss", started, gap + notice, nil, timeline{injected(powerLost, 200, 201, "a")}, broken},

		{"end missing after a power loss", finished, "", nil, timeline{crash}, incomplete},
		{"end missing after a prompt kill", finished, prefix, nil, timeline{kill}, incomplete},
		{"end missing after a late kill", finished, prefix, nil, timeline{lateKill}, broken},
		{"end missing after a pause and a kill", finished, prefix, nil,
			timeline{injected(paused, 101, 107, "a"), lateKill}, incomplete},
		{"end missing after a partition", finished, prefix, nil, timeline{partition}, broken},
		{"reported end missing after a partition and a lost disk", finished, openEnd, nil, timeline{partition, lateWipe}, incomplete},
		{"unreported end missing after a partition and a lost disk", finished, prefix, nil, timeline{partition, lateWipe}, broken},
		{"reported end missing after a partition and a kill", finished, openEnd, nil, timeline{partition, lateKill}, broken},
		{"reported end missing after a late partition and a lost disk", finished, openEnd, nil,
			timeline{injected(unreachable, 105, 109, "a"), lateWipe}, broken},
		{"reported end missing after a partition and a much later lost disk", finished, openEnd, nil,
			timeline{partition, injected(diskLost, 130, 131, "a")}, broken},
		{"empty without a fault", finished, "", nil, nil, broken},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ran, err := parseLedger(tt.ledger)
			if err != nil {
				t.Fatal(err)
			}
			r := &Report{}
			c := &checker{report: r, executions: ran, faults: tt.faults, readLog: returning(tt.log, tt.err)}
			if err := c.checkJob(t.Context(), &buildRequest{pipeline: exclusivePipeline, lifetime: between(100, 110)},
				lostJob("a")); err != nil {
				t.Fatal(err)
			}
			got := counts{r.BrokenLogs, r.Unreadable, r.Incomplete}
			if passed := tt.want == accepted || tt.want == incomplete; got != tt.want || r.Passed() != passed || r.LostAttempts != 1 {
				t.Errorf("got %+v, want %+v; passed %t; %s; %q", got, tt.want, r.Passed(), r, r.Findings)
			}
		})
	}
}

// A node that returns from a power loss reports its attempts before it has merged their logs with the replicas.
func TestAnnouncedLossOfALostAttemptsLog(t *testing.T) {
	for _, oneCopy := range []bool{false, true} {
		r := &Report{}
		c := &checker{
			report: r, faults: timeline{injected(diskLost, 130, 131, "a")}, readLog: returning("line 0\n", io.ErrUnexpectedEOF),
		}
		req := &buildRequest{lifetime: between(100, 110)}
		if err := c.checkLostLog(t.Context(), req, fsm.JobID{Build: 5}, api.Attempt{N: 1, Node: "a", LogOneCopy: oneCopy}); err != nil {
			t.Fatal(err)
		}
		if r.Passed() != oneCopy {
			t.Errorf("with log_one_copy %t: %s; %q", oneCopy, r, r.Findings)
		}
	}
}

func TestUnwrittenEndOfALostAttemptsLog(t *testing.T) {
	const notice = "the log of job 5.1, attempt 1, lacks 40 bytes, because the disk of node a was full\n"
	full := injected(diskFull, 101, 103, "a")
	for name, tt := range map[string]struct {
		log    string
		fault  incident
		passes bool
	}{
		"full disk":           {"line 0\n" + notice, full, true},
		"full disk elsewhere": {"line 0\n" + notice, injected(diskFull, 101, 103, "b"), false},
		"another error":       {"line 0\n", full, false},
		"gap before the end":  {"line 0\nline 2\n" + notice, full, false},
	} {
		r := &Report{}
		c := &checker{report: r, faults: timeline{tt.fault}, readLog: returning(tt.log, io.ErrUnexpectedEOF)}
		a := api.Attempt{N: 1, Node: "a", LogMissingBytes: 40}
		if err := c.checkLostLog(t.Context(), &buildRequest{lifetime: between(100, 110)}, fsm.JobID{Build: 5}, a); err != nil {
			t.Fatal(err)
		}
		if r.Passed() != tt.passes {
			t.Errorf("%s: %s; %q", name, r, r.Findings)
		}
	}
}

func TestGivenUpBuildNeedsFault(t *testing.T) {
	dependent := lostJob("a", "a")
	dependent.Needs = []string{"one"}
	plan := lostJob("a", "a")
	plan.Kind = fsm.KindPlan
	readOnlyB := injected(diskReadOnly, 101, 102, "b")
	onA, onB, onC := injected(exited, 101, 102, "a"), injected(unreachable, 101, 109, "b"), injected(paused, 101, 109, "c")
	for _, tt := range []struct {
		name        string
		kind        int
		job         api.Job
		faults      timeline
		unexplained int
	}{
		{"fault on its node", exclusivePipeline, lostJob("a"), timeline{onA}, 0},
		{"no fault", exclusivePipeline, lostJob("a"), nil, 1},
		{"harmless fault", exclusivePipeline, lostJob("a"), timeline{injected(harmless, 101, 109, "a")}, 1},
		{"fault long before the build", exclusivePipeline, lostJob("a"), timeline{injected(exited, 10, 20, "a")}, 1},
		{"fault after the build", exclusivePipeline, lostJob("a"), timeline{injected(exited, 111, 112, "a")}, 1},
		{"faults on one other node", exclusivePipeline, lostJob("a"), timeline{onB, onB}, 1},
		{"no quorum", exclusivePipeline, lostJob("a"), timeline{onB, onC}, 0},
		{"quarantined by two faults", 0, lostJob("a", "b"), timeline{onA, onB}, 0},
		{"quarantined with one loss unexplained", 0, lostJob("a", "b"), timeline{onB, onC}, 1},
		{"artifacts unreachable", 1, dependent, timeline{onB}, 0},
		{"artifacts lost without a fault", 1, dependent, nil, 2},
		{"its worker vanished", exclusivePipeline, lostJob("worker_a"), timeline{injected(diskLost, 101, 102, "worker_a")}, 0},
		{"another worker vanished", 1, lostJob("worker_a", "worker_a"), timeline{injected(diskLost, 101, 102, "worker_b")}, 2},
		{"a node of its worker's tunnels", exclusivePipeline, lostJob("worker_a"), timeline{onC}, 0},
		{"workers hold no artifacts", 1, dependent, timeline{injected(diskLost, 101, 102, "worker_b")}, 2},
		{"its disk was read-only", exclusivePipeline, lostJob("a"), timeline{injected(diskReadOnly, 101, 102, "a")}, 0},
		{"a read-only node votes", exclusivePipeline, lostJob("a"), timeline{readOnlyB, onC}, 1},
		{"a read-only node serves artifacts", 1, dependent, timeline{readOnlyB}, 2},
		{"a read-only node loses no worker", exclusivePipeline, lostJob("worker_a"), timeline{readOnlyB}, 1},
		{"plan lost without a fault", 0, plan, nil, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &Report{}
			c := &checker{report: r, faults: tt.faults, readLog: returning("", nil)}
			b := api.Build{ID: 5, Status: fsm.Errored, Jobs: []api.Job{tt.job}}
			if err := c.checkBuild(t.Context(), &buildRequest{pipeline: tt.kind, lifetime: between(100, 110)}, b); err != nil {
				t.Fatal(err)
			}
			if r.GivenUp != 1 || r.Lost != tt.unexplained {
				t.Errorf("want %d unexplained losses; %s; %q", tt.unexplained, r, r.Findings)
			}
		})
	}
}

func TestGivenUpLimit(t *testing.T) {
	for _, tt := range []struct {
		name   string
		faults timeline
		limit  int
	}{
		{"no faults", nil, 0},
		{"harmless faults", timeline{injected(harmless, 1, 2, "a")}, 0},
		{"a kill and packet loss", timeline{injected(exited, 1, 2, "a"), injected(unreachable, 3, 4, "a", "b", "c")}, 2},
		{"a blackout", timeline{injected(powerLost, 1, 2, "a", "b", "c")}, 3},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, givenUp := range []int{tt.limit, tt.limit + 1} {
				r := &Report{GivenUp: givenUp}
				(&checker{report: r, faults: tt.faults}).checkGivenUpLimit()
				if r.GivenUpLimit != tt.limit || r.Passed() != (givenUp == tt.limit) {
					t.Errorf("want a limit of %d; passed %t; %s", tt.limit, r.Passed(), r)
				}
			}
		})
	}
}

func TestHarmlessFaults(t *testing.T) {
	for _, f := range faults {
		others := []string{
			"slow_disk", "kill_broker", "broken_git", "git_offline", "broken_worker", "broken_machine",
			"engine_hangs", "create_hangs", "engine_refuses",
		}
		if want := strings.HasPrefix(f.kind, "clock_") || slices.Contains(others, f.kind); (f.effect == harmless) != want {
			t.Errorf("fault %s has effect %d", f.kind, f.effect)
		}
	}
}
