package sched

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/link"
)

func TestReportsOfAnAttemptKeepTheirOrder(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.startDelay = time.Millisecond
		n := f.dial(hello("n1", 1))
		f.push("aaaa")
		f.push("bbbb")
		attempts := n.waitAssignments(2)
		quick, other := attempts[0].Ref, attempts[1].Ref

		n.send(&link.Up{Reports: []link.Report{{ID: 100, Ref: quick, Started: true}}})
		synctest.Wait()

		before := time.Now()
		n.report(finishReport(other, onePlan))
		if time.Since(before) > 0 {
			t.Error("the report of another attempt waited")
		}

		n.report(finishReport(quick, onePlan))
		if f.job(quick.Job.String()).StartedAt.IsZero() {
			t.Error("the end of the attempt was applied before its start")
		}
	})
}
