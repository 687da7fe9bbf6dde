package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

const (
	// explainAfter is how long a job may stay queued before the reason is printed. It is also the polling interval,
	// because the reason can change without a build event.
	explainAfter = 2 * time.Second
	// maxNodeReasons limits the nodes that are listed for one job.
	maxNodeReasons = 5
)

// followMode says how long a build is followed.
type followMode int

const (
	untilEnd    followMode = iota
	untilResult            // also stop if a job has failed and the rest await approval, which can take days
)

// followBuild calls update with each state of a build. Meanwhile it prints why jobs are waiting, and the result so far
// whenever the build begins to await approval.
func (r *remote) followBuild(ctx context.Context, id fsm.BuildID, until followMode, update func(api.Build)) error {
	ctx, cancel := context.WithCancel(ctx)
	var explaining sync.WaitGroup
	defer explaining.Wait()
	defer cancel()
	latest := make(chan api.Build, 1)
	queue := queueReporter{why: r.client.Why, infof: r.infof}
	explaining.Go(func() { queue.run(ctx, latest) })
	approvals := approvalReporter{infof: r.infof}
	var previous fsm.Status
	err := r.client.FollowBuild(ctx, id, func(b api.Build) error {
		approvals.report(b)
		update(b)
		if until == untilResult && failedBeforeApproval(&b) {
			return errStopFollowing
		}
		if b.Outcome == fsm.AwaitingApproval && previous != b.Outcome && !b.AwaitingApproval {
			r.printLines(resultSoFar(&b))
		}
		previous = b.Outcome
		select {
		case <-latest: // replace a state that the reporter has not read yet
		default:
		}
		latest <- b
		return nil
	})
	if errors.Is(err, errStopFollowing) {
		return nil
	}
	return err
}

// queueReporter prints why a build's queued jobs are waiting: at once if no node can run them, otherwise after
// explainAfter. It prints again only if the kind of reason changes.
type queueReporter struct {
	why   func(context.Context, fsm.JobID) (api.Explanation, error)
	infof func(format string, args ...any)
	jobs  map[string]*queuedJobs // by requirements, so that a large matrix costs one request and one message
}

// queuedJobs is the reporter's state for queued jobs that have the same requirements.
type queuedJobs struct {
	since, polled time.Time
	printed       string // the reason codes of the last message
}

func (q *queueReporter) run(ctx context.Context, latest <-chan api.Build) {
	var b api.Build
	var poll <-chan time.Time
	for {
		select {
		case b = <-latest:
		case <-poll:
			poll = nil
		case <-ctx.Done():
			return
		}
		if q.check(ctx, b); len(q.jobs) > 0 && poll == nil {
			poll = time.After(explainAfter)
		}
	}
}

func (q *queueReporter) check(ctx context.Context, b api.Build) {
	now, previous := time.Now(), q.jobs
	q.jobs = make(map[string]*queuedJobs)
	for _, j := range b.Jobs {
		key := requirements(j)
		if j.Status != fsm.Queued || q.jobs[key] != nil {
			continue
		}
		state := cmp.Or(previous[key], &queuedJobs{since: now})
		if q.jobs[key] = state; now.Sub(state.polled) < explainAfter {
			continue
		}
		state.polled = now
		e, err := q.why(ctx, j.ID)
		if err != nil || e.Status != fsm.Queued { // the build's stream reports connection errors
			continue
		}
		codes := reasonCodes(e.Reasons)
		if codes != state.printed && (unschedulable(e.Reasons) || now.Sub(state.since) >= explainAfter) {
			state.printed = codes
			q.infof("%s", waitingMessage(j, e.Reasons))
		}
	}
}

func requirements(j api.Job) string {
	return fmt.Sprint(j.Kind, j.Labels, j.Resources, j.Group, j.NotBefore)
}

func reasonCodes(reasons []fsm.Reason) string {
	var b strings.Builder
	for _, r := range reasons {
		if r.Code != fsm.ReasonFits {
			fmt.Fprintln(&b, r.Node, r.Code, r.Never)
		}
	}
	return b.String()
}

// unschedulable reports whether no node can run the job, even after other jobs have ended.
func unschedulable(reasons []fsm.Reason) bool {
	return !slices.ContainsFunc(reasons, func(r fsm.Reason) bool {
		return !r.Never && r.Code != fsm.ReasonNoNodes && r.Code != fsm.ReasonDrained && r.Code != fsm.ReasonSilent &&
			r.Code != fsm.ReasonOutdated
	})
}

func waitingMessage(j api.Job, reasons []fsm.Reason) string {
	text := fmt.Sprintf("job %s (%s) is waiting", j.ID, terminal.Plain(j.Name))
	var nodes []string
	for _, r := range reasons {
		if r.Node == "" {
			text += ": " + terminal.Plain(r.Message)
			continue
		}
		nodes = append(nodes, terminal.Plain(cmp.Or(r.Name, string(r.Node))+": "+r.Message))
	}
	if more := len(nodes) - maxNodeReasons; more > 0 {
		nodes = append(nodes[:maxNodeReasons], fmt.Sprintf("and %d more; see `narwhal why %s`", more, j.ID))
	}
	return strings.Join(append([]string{text}, nodes...), "\nnarwhal:   ")
}
