package web

import (
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestTimelineKeepsLastTryOfOutage(t *testing.T) {
	job := &jobCard{Job: api.Job{ID: fsm.JobID{Build: 1, Seq: 1}}}
	timeline := &api.Timeline{Moments: []api.TimelineEvent{{What: "accepted"}}}
	for n := 1; n <= 5; n++ {
		job.Attempts = append(job.Attempts, api.Attempt{N: n, Outage: n < 5})
		timeline.Moments = append(timeline.Moments, api.TimelineEvent{Job: &job.ID, Attempt: n})
	}

	omitRepeatedTries(timeline, []*jobCard{job})
	if timeline.LeftOut != 3 || len(timeline.Moments) != 3 || timeline.Moments[1].Attempt != 4 {
		t.Errorf("got %+v, want the build's event and those of attempts 4 and 5", timeline)
	}
}
