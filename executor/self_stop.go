package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/supervise"
)

// killEventDelay is how long after a container's exit the engine's kill event may arrive.
const killEventDelay = 500 * time.Millisecond

// detectSelfStop corrects the outcome of a job whose supervisor received a stop request that narwhal did not send.
// If the engine did not send it either, it came from the job, which can signal PID 1 and reach the control socket.
// That counts as a failure of the job, not as a lost node.
func (r *dockerRun) detectSelfStop(ctx context.Context, o fsm.Outcome, records []supervise.Record, state *container.State) (fsm.Outcome, error) {
	recorded, hasOutcome := supervise.Outcome(records)
	if !hasOutcome || recorded.Status != fsm.Canceled || supervise.Has(records, supervise.RecordStop) ||
		state == nil || !stepsStarted(records) {
		return o, nil
	}
	since, err := time.Parse(time.RFC3339Nano, state.StartedAt)
	if err != nil {
		return o, nil
	}
	for _, record := range records {
		if record.Kind == supervise.RecordInterrupted && record.At.After(since) {
			since = record.At
		}
	}
	known, sent, err := r.sentSignal(ctx, since, r.owns)
	if err != nil || !known || sent {
		return o, err
	}
	backoff.Sleep(ctx, killEventDelay) // the engine emits the event after it has sent the signal
	if _, sent, err = r.sentSignal(ctx, since, r.owns); err != nil || sent {
		return o, err
	}
	o.Status, o.Cause = fsm.Failed, fsm.CauseFailure
	o.ExitCode = max(o.ExitCode, 1)
	o.Message = "the job stopped itself: its supervisor (PID 1) received a stop request " +
		"that came from neither narwhal nor the engine"
	return o, nil
}

// sentSignal reports whether the engine's event history reaches back to since, and whether it shows a signal to any
// of the selected containers. The engine keeps a few hundred events, and none from before its last start.
func (r *dockerRun) sentSignal(ctx context.Context, since time.Time, selects func(events.Actor) bool) (known, sent bool, err error) {
	now := time.Now()
	stream := r.d.api.Events(ctx, client.EventsListOptions{
		Since: "1", Until: fmt.Sprintf("%d.%09d", now.Unix(), now.Nanosecond()),
	})
	for {
		select {
		case m := <-stream.Messages:
			known = known || time.Unix(0, m.TimeNano).Before(since)
			sent = sent || m.Action == events.ActionKill && selects(m.Actor)
		case err := <-stream.Err:
			if err != nil && !errors.Is(err, io.EOF) {
				return false, false, fmt.Errorf("read the engine's events: %w", err)
			}
			return known, sent, nil
		}
	}
}

// owns reports whether a container is the attempt's main container or one of its sidecars.
func (r *dockerRun) owns(c events.Actor) bool {
	ref, err := label.Ref(c.Attributes)
	return c.ID == r.id || err == nil && ref == r.t.Ref &&
		c.Attributes[label.Node] == string(r.t.Node) && c.Attributes[label.Cluster] == r.t.Cluster
}
