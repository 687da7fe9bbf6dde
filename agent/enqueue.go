package agent

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	maxReason = 300 // maximum length of an outcome's reason, in bytes
	// maxRetryAge is how long a delivery is retried automatically. Older deliveries are considered stale.
	maxRetryAge   = 24 * time.Hour
	minRetryDelay = time.Second // between passes over the pending deliveries
	maxRetryDelay = 30 * time.Second
)

// process parses a verified delivery, enqueues its commit or deletion, and returns the outcome. An error means that
// the response must not be 2xx. If forceKey is set, the commit is built even if it was built before.
func (h *Hooks) process(ctx context.Context, d *inbox.Delivery, body []byte, forceKey string) (inbox.Outcome, error) {
	parseCtx, cancelParse := context.WithTimeout(ctx, enqueueTimeout) // parsing may ask the forge about a rename
	defer cancelParse()
	event, err := h.parse(parseCtx, d, body)
	if err == nil {
		err = event.check(h.config.Protocols)
	}
	switch {
	case err != nil:
		return errorOutcome(err), err
	case event.ignored != "":
		return inbox.Outcome{Status: inbox.Ignored, Reason: event.ignored}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	outcome := inbox.Outcome{Status: inbox.Accepted}
	if event.deleted != nil {
		outcome.Key, outcome.Reason = event.deleted.Key(), event.deleted.reason()
		if err = forget(ctx, h.queue, *event.deleted, d.ForgeID); errors.Is(err, activity.ErrIgnored) {
			return inbox.Outcome{Status: inbox.Ignored, Reason: outcome.Reason}, nil
		}
	} else {
		outcome.Key, outcome.Reason = event.commit.Key(), oneLine(event.warning, maxReason)
		var receipt Receipt
		receipt, err = h.enqueue(ctx, d, event.commit, forceKey)
		switch outcome.Build = receipt.Build; {
		case errors.Is(err, fsm.ErrRepoDisabled): // not an error, because a forge turns off a webhook that keeps failing
			outcome.Status = inbox.Ignored
			outcome.Reason = oneLine(err.Error(), maxReason)
			err = nil
		case errors.Is(err, activity.ErrIgnored):
			outcome, err = inbox.Outcome{Status: inbox.Ignored, Reason: oneLine(err.Error(), maxReason)}, nil
		case receipt.Known:
			outcome.Status = inbox.Known
		case receipt.Late:
			outcome.Status = inbox.Ignored
			outcome.Reason = "the delivery was delayed and " + ErrLate.Error() + "; to build it anyway, replay it with --force"
		}
	}
	if err != nil {
		key := outcome.Key
		outcome = errorOutcome(err)
		outcome.Key = key
	}
	return outcome, err
}

// errorOutcome classifies an error as permanent (Refused) or retryable (Waiting).
func errorOutcome(err error) inbox.Outcome {
	o := inbox.Outcome{Status: inbox.Waiting, Reason: oneLine(err.Error(), maxReason)}
	var rejected *httpError
	if errors.As(err, &rejected) || errors.Is(err, ErrBadCommit) || errors.Is(err, fsm.ErrQueueFull) {
		o.Status = inbox.Refused
	}
	return o
}

func (h *Hooks) recordOutcome(d *inbox.Delivery, o inbox.Outcome) (written bool) {
	if h.record.Inbox == nil {
		return true
	}
	err := h.record.Inbox.Settle(d.ID, o)
	if err != nil {
		h.deliveryLog(d).Error("cannot record the webhook's outcome; it will be enqueued again", "error", err)
	}
	return err == nil
}

// Run retries pending deliveries until ctx is done. A delivery is pending if a crash interrupted it or no leader was
// reachable.
func (h *Hooks) Run(ctx context.Context) error {
	if h.record.Inbox == nil {
		<-ctx.Done()
		return nil
	}
	delays := backoff.Exponential{First: minRetryDelay, Max: maxRetryDelay}
	for {
		remaining, err := h.retryPending(ctx)
		if err != nil && ctx.Err() == nil {
			h.log.Error("cannot read pending webhooks", "error", err)
			remaining = true
		}
		wakes := h.record.Inbox.Wakes()
		var retry <-chan time.Time
		if remaining {
			wakes, retry = nil, time.After(delays.Next())
		} else {
			delays.Reset()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-wakes:
		case <-retry:
		}
	}
}

// retryPending processes all pending deliveries, oldest first. remaining is true if some are still pending.
func (h *Hooks) retryPending(ctx context.Context) (remaining bool, err error) {
	if remaining, err = h.verifyHeld(ctx); err != nil {
		h.log.Error("cannot process unverified webhooks", "error", err)
		remaining = true
	}
	last := ""
	for ctx.Err() == nil {
		d, body, ok, err := h.record.Inbox.Waiting(last)
		if err != nil || !ok {
			return remaining, err
		}
		last = d.ID
		log := h.deliveryLog(&d).With("repo", d.Repo, "age", time.Since(d.At).Round(time.Second))
		o := inbox.Outcome{Status: inbox.Failed,
			Reason: "no leader was reachable for a day; replay the delivery if you still need the build"}
		if h.record.Clock.Settled().Sub(d.At) < maxRetryAge {
			o, err = h.processStored(ctx, &d, body, "")
		}
		if !h.recordOutcome(&d, o) {
			remaining = true
		}
		switch o.Status {
		case inbox.Waiting:
			remaining = true
			log.Warn("cannot enqueue webhook; retrying", "error", err)
		case inbox.Failed:
			log.Warn("gave up enqueuing webhook", "reason", o.Reason)
		default:
			log.Info("pending webhook processed", "outcome", o.Status, "build", o.Build, "reason", o.Reason)
		}
	}
	return true, nil
}

// Replay processes a stored delivery again. A commit that already has a build gets no second one, unless forceKey is
// set. forceKey is an idempotency key: replays with the same key create one build. The error is inbox.ErrNotFound,
// inbox.ErrUnverified or a storage error. Other failures are reported in the delivery's outcome.
func (h *Hooks) Replay(ctx context.Context, id, forceKey string) (inbox.Delivery, error) {
	d, body, err := h.record.Inbox.Find(id)
	if err != nil {
		return d, err
	}
	if !d.Verified {
		return d, inbox.ErrUnverified
	}
	o, err := h.processStored(ctx, &d, body, forceKey)
	h.deliveryLog(&d).Info("webhook replayed", "repo", d.Repo, "outcome", o.Status, "build", o.Build, "anew",
		forceKey != "", "error", err)
	if err := h.record.Inbox.Replayed(id, o); err != nil {
		return d, err
	}
	if d, _, err = h.record.Inbox.Find(id); err != nil {
		return d, err
	}
	d.Outcome = o // the inbox keeps the old outcome after a duplicate or failed replay; the caller needs the new one
	return d, nil
}
