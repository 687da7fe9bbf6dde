package jobtoken

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
)

const (
	maxRevocations = 4 // concurrent requests
	maxRetryDelay  = time.Minute
	// clockSkew is how long a token counts as valid after its expiry, which is on GitHub's clock.
	clockSkew = 10 * time.Minute
)

// Run revokes the tokens of the attempts that have ended, until ctx is done. The caller cancels ctx when leadership ends.
func (is *Issuer) Run(ctx context.Context) error {
	previous := fsm.New()
	for delay := is.RetryDelay; ctx.Err() == nil; {
		s, changed := is.Watch()
		if err := is.revokeDisconnected(ctx, previous, s); err != nil && ctx.Err() == nil {
			is.Log.Warn("cannot revoke a job's token of a disconnected App; it expires within an hour", "error", err)
		}
		previous = s
		var retry <-chan time.Time
		if err := is.revokeUnused(ctx, s); err != nil && ctx.Err() == nil {
			is.Log.Warn("cannot revoke the token of a job; retrying", "error", err)
			changed, retry, delay = nil, time.After(delay), min(2*delay, maxRetryDelay)
		} else {
			delay = is.RetryDelay
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
	return nil
}

// revokeUnused revokes and deletes the tokens that no attempt can use. It returns the first error.
func (is *Issuer) revokeUnused(ctx context.Context, s *fsm.State) error {
	var group errgroup.Group
	group.SetLimit(maxRevocations)
	for target := range s.NotificationTargets() {
		for _, t := range target.JobTokens {
			if expired := time.Since(t.ExpiresAt) > clockSkew; expired || !isRunning(s, t.Attempt) {
				group.Go(func() error { return is.revoke(ctx, s, target, t, expired) })
			}
		}
	}
	return group.Wait()
}

// revokeDisconnected revokes the tokens of the Apps that are connected in before, but not in after. Only before has their
// credentials, so there is one try.
func (is *Issuer) revokeDisconnected(ctx context.Context, before, after *fsm.State) error {
	var group errgroup.Group
	group.SetLimit(maxRevocations)
	for target := range before.NotificationTargets() {
		if now, ok := after.NotificationTarget(target.Name); ok && now.Connection != nil && now.Connection.AppID != 0 {
			continue
		}
		for _, t := range target.JobTokens {
			group.Go(func() error { return is.revoke(ctx, before, target, t, false) })
		}
	}
	return group.Wait()
}

func isRunning(s *fsm.State, ref fsm.AttemptRef) bool {
	j, ok := s.Job(ref.Job)
	if !ok || !j.Status.Placed() {
		return false
	}
	a, _ := j.Current()
	return j.Ref(a) == ref
}

// revoke deletes a token from the state, after GitHub has revoked it. If the forge has been connected in another way
// since, the token can only expire.
func (is *Issuer) revoke(ctx context.Context, s *fsm.State, target *fsm.NotificationTarget, t *fsm.JobToken, expired bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	value, openErr := is.Open("", t.SealedFor(target), t.Sealed)
	if app, err := is.app(s, target); !expired && openErr == nil && err == nil {
		if err := app.RevokeToken(ctx, value); err != nil {
			return err
		}
	}
	_, err := is.Propose(ctx, fsm.Command{At: time.Now().UTC(), SetJobToken: &fsm.JobToken{Forge: t.Forge, ID: t.ID}})
	return err
}
