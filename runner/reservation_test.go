package runner

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

func startReservedNode(t *testing.T) *testNode {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.Node.ReservedFor = []string{"acme/api:production"} }
	n.start()
	return n
}

// A leader of an earlier release never confirms a reservation.
func TestReservedNodeRefusesJobsUntilEachLeaderConfirms(t *testing.T) {
	n := startReservedNode(t)
	l := n.leader
	l.await(t, "a heartbeat that refuses jobs", func() bool { return l.beats > 0 && l.load.DiskFull })
	l.update(func() { l.reserved = true; l.index++ })
	l.await(t, "a heartbeat that accepts jobs", func() bool { return !l.load.DiskFull })
	l.update(func() { l.reserved = false; l.disconnect() })
	l.await(t, "the next leader to be refused", func() bool { return len(l.hellos) > 1 && l.load.DiskFull })
	l.check(func() {
		for i, hello := range l.hellos {
			if !hello.DiskFull {
				t.Errorf("hello %d accepts jobs", i)
			}
		}
	})
}

func TestReservedNodeStartsOnlyAdmittedJobs(t *testing.T) {
	n := startReservedNode(t)
	attempt := func(build fsm.BuildID, seq uint32, reservation string) link.Assignment {
		a := job(fsm.AttemptRef{Job: fsm.JobID{Build: build, Seq: seq}, N: 1, Token: fsm.Token{Index: 1}})
		if a.Work.Reservation = reservation; seq == 0 {
			a.Work.Kind, a.Work.Spec = fsm.KindPlan, nil
		}
		return a
	}
	admitted := attempt(1, 1, "acme/api:production")
	refused := []link.Assignment{attempt(2, 1, ""), attempt(3, 1, "acme/api"), attempt(4, 0, "")}
	n.leader.assign(append(refused, admitted)...)
	n.exec.awaitRun(t, admitted.Ref)
	for _, a := range refused {
		o := n.leader.awaitOutcome(t, a.Ref)
		if o.Status != fsm.Errored || o.Cause != fsm.CauseNodeLost {
			t.Errorf("attempt %s ended with %+v, want it to be handed back", a.Ref, o)
		}
		if strings.Contains(o.Message, admitted.Work.Reservation) {
			t.Errorf("attempt %s shows the node's reservation to its readers: %s", a.Ref, o.Message)
		}
	}
}
