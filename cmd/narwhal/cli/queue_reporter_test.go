package cli

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestQueueReporter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var printed []string
		q := queueReporter{
			infof: func(format string, args ...any) {
				printed = append(printed, time.Since(start).String()+" "+fmt.Sprintf(format, args...))
			},
			why: func(_ context.Context, id fsm.JobID) (api.Explanation, error) {
				reason := fsm.Reason{Node: "n1", Code: fsm.ReasonCPU, Message: "busy"}
				if id.Seq == 3 {
					reason = fsm.Reason{Code: fsm.ReasonNoNodes, Never: true, Message: "no node can run it"}
				}
				return api.Explanation{Status: fsm.Queued, Reasons: []fsm.Reason{reason}}, nil
			},
		}
		latest := make(chan api.Build, 1)
		latest <- api.Build{Jobs: []api.Job{
			{ID: fsm.JobID{Build: 1, Seq: 1}, Name: "a", Status: fsm.Queued},
			{ID: fsm.JobID{Build: 1, Seq: 2}, Name: "b", Status: fsm.Queued},
			{ID: fsm.JobID{Build: 1, Seq: 3}, Name: "gpu", Status: fsm.Queued, Labels: map[string]string{"gpu": "yes"}},
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		q.run(ctx, latest)
		want := []string{"0s job 1.3 (gpu) is waiting: no node can run it",
			"2s job 1.1 (a) is waiting\nnarwhal:   n1: busy"}
		if !slices.Equal(printed, want) {
			t.Errorf("printed %q, want %q", printed, want)
		}
	})
}
