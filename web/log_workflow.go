package web

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
)

// workflowSteps is stepStatuses for the job of a workflow, whose steps are known only when they are reached. headings
// has those that the log announces. The planned steps follow while the attempt has not ended.
func workflowSteps(job *api.Job, a fsm.Attempt, headings []outline.Heading) (steps []logStep) {
	results := a.Steps
	for i, heading := range headings {
		s := logStep{N: i, Name: heading.Title, Status: statusEnded}
		switch {
		// The results lack steps if the attempt was lost, or if they were too large to store.
		case len(results) > 0 && (len(a.Steps) >= len(headings) || results[0].Name == heading.Title):
			s.Name = results[0].Name
			s.setResult(results[0])
			results = results[1:]
		case heading.Skipped:
			s.Status = fsm.Skipped
		case i == len(headings)-1 && a.Status == fsm.Running:
			s.Status = fsm.Running
		}
		steps = append(steps, s)
	}
	for _, result := range results {
		s := logStep{N: len(steps), Name: result.Name}
		s.setResult(result)
		steps = append(steps, s)
	}
	if a.Status.Terminal() {
		return steps
	}
	reached := len(steps) - countPreSteps(steps, job.Steps)
	for _, name := range job.Steps[min(reached, len(job.Steps)):] {
		steps = append(steps, logStep{N: len(steps), Name: name})
	}
	return steps
}

func countPreSteps(steps []logStep, planned []string) int {
	isMain := func(s logStep) bool { return !strings.HasPrefix(s.Name, "Pre ") || slices.Contains(planned, s.Name) }
	if i := slices.IndexFunc(steps, isMain); i >= 0 {
		return i
	}
	return len(steps)
}

// loggedSteps returns the steps that the log of an attempt announces, or those that can be read in a short time.
func (p *Pages) loggedSteps(r *http.Request, job fsm.JobID, a fsm.Attempt) []outline.Heading {
	if a.N == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
	defer cancel()
	log, _ := p.api.LogIndex(ctx, job, a, 0) // the log's own page reports an error
	return log.Outline().Headings
}
