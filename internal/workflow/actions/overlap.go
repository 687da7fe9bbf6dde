package actions

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"
)

const (
	// maxLookups is the number of repositories that are resolved at the same time.
	maxLookups = 8
	// maxRounds limits the calls of a plan that Overlap discards. Each finds one level of nested actions or workflows.
	maxRounds = 5
)

// errPostponed is the result of a lookup that has not run yet. It fails only the step or the call that needs it.
var errPostponed = rejectedError{errors.New("the lookup has not run yet")}

// Overlap calls plan, which uses the resolver, and runs the lookups of all its jobs at the same time.
//
// In plan, a new lookup fails at once and is recorded. Overlap then runs the recorded lookups and calls plan again,
// until it needs no new one. So each call must replace all results of the previous one.
func (r *Resolver) Overlap(ctx context.Context, plan func()) {
	for range maxRounds {
		r.postpones = true
		plan()
		r.postpones = false

		keys := r.postponed
		r.postponed = nil
		if len(keys) == 0 {
			return
		}

		group, groupCtx := errgroup.WithContext(ctx)
		group.SetLimit(maxLookups)
		for _, key := range keys {
			lookUp := r.versions[key]
			group.Go(func() error {
				if groupCtx.Err() != nil { // during an outage, each lookup may take until its timeout
					return nil
				}
				if _, err := lookUp(); err != nil && !isPermanent(err) {
					return err
				}
				return nil
			})
		}
		if group.Wait() != nil { // plan gets the same error
			break
		}
	}
	plan()
}

// logOnce logs a message that a plan may repeat.
func (r *Resolver) logOnce(message string) {
	if !slices.Contains(r.logged, message) {
		r.logged = append(r.logged, message)
		r.Logf("%s", message)
	}
}
