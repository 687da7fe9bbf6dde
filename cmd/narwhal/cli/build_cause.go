package cli

// This file prints why the jobs of a build failed.

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/causetext"
	"github.com/codepr/narwhal/internal/job/statustext"
)

const maxCauseJobs = 5

// jobCause is the cause of a job's failure.
type jobCause struct {
	name, status string
	api.JobCause
}

// causes returns the causes of the jobs that failed first. It leaves out those that are not available right now.
func (r *remote) causes(ctx context.Context, b api.Build) []jobCause {
	failed := slices.DeleteFunc(slices.Clone(b.Jobs), func(j api.Job) bool {
		return j.Status != fsm.Failed && j.Status != fsm.Errored || j.Allowed || len(j.Attempts) == 0
	})
	slices.SortStableFunc(failed, func(a, b api.Job) int { return a.EndedAt.Compare(b.EndedAt) })
	ctx, cancel := context.WithTimeout(ctx, detailsTimeout)
	defer cancel()
	causes := make([]jobCause, min(len(failed), maxCauseJobs))
	var requests sync.WaitGroup
	for i, j := range failed[:len(causes)] {
		requests.Go(func() {
			if c, err := r.client.Cause(ctx, j.ID, len(j.Attempts)); err == nil { // older nodes lack the route
				causes[i] = jobCause{j.Name, statustext.Of(j.Status, j.Cause, j.Reason), c}
			}
		})
	}
	requests.Wait()
	return slices.DeleteFunc(causes, func(c jobCause) bool {
		return len(c.Tests) == 0 && len(c.Annotations) == 0 && c.Excerpt == nil && c.LogError == ""
	})
}

// printCauses prints the causes on standard error, after the result of a build that the command has followed.
func (r *remote) printCauses(ctx context.Context, b api.Build) {
	causes := r.causes(ctx, b)
	if len(causes) == 0 {
		return
	}
	r.live.Clear()
	t := terminal.NewTable(r.err)
	showCauses(t, causes)
	_ = t.Flush() // like the other messages on standard error
}

// showCauses prints the causes to a table, which removes control characters.
func showCauses(w io.Writer, causes []jobCause) {
	for _, c := range causes {
		fmt.Fprintln(w)
		terminal.Row(w, terminal.Warning(fmt.Sprintf("%s (job %s) %s", c.name, c.Job, c.status)+causetext.MarkSuffix(c.Mark)))
		fmt.Fprint(w, causetext.WithHints(&c.JobCause))
	}
}
