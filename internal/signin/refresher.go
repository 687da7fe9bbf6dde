package signin

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// RefreshInterval is how often the leader asks the provider about each signed-in person.
	RefreshInterval = 10 * time.Minute
	retryInterval   = time.Minute
	tickInterval    = 5 * time.Second
	maxConcurrent   = 8
)

// Refresher keeps people's profiles up to date, and deletes expired sessions. It runs on the leader.
type Refresher struct {
	Client  *Client
	State   func() *fsm.State
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
	Log     *slog.Logger

	tried map[string]time.Time // the last attempt for each person, if it was less than retryInterval ago

	// Clock decides when expired sessions are deleted. If it is nil, the host's clock does.
	Clock *clock.Clock
}

// Run calls Round until ctx is done.
func (r *Refresher) Run(ctx context.Context) error {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	defer r.Client.http.CloseIdleConnections()
	for {
		r.Round(ctx, time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// Round does the work that is due at the given time. Failures are logged, and retried in a later round.
func (r *Refresher) Round(ctx context.Context, now time.Time) {
	for session := range r.State().Sessions() {
		if session.Expired(now) && (r.Clock == nil || session.Expired(r.Clock.Settled())) {
			r.propose(ctx, fsm.Command{EndSessions: &fsm.EndSessions{}})
			break
		}
	}
	state, recent := r.State(), make(map[string]time.Time)
	due := make(map[string][]*fsm.Person) // by provider
	changed := lastRepoAdded(state)
	for person := range state.People() {
		if at := r.tried[person.ID()]; now.Sub(at) < retryInterval {
			recent[person.ID()] = at
		} else if isDue(state, person, changed, now) {
			recent[person.ID()], due[person.Provider] = now, append(due[person.Provider], person)
		}
	}
	r.tried = recent
	var providers errgroup.Group
	for _, people := range due {
		providers.Go(func() error { return r.refreshAll(ctx, state, people) })
	}
	_ = providers.Wait() // always nil
}

// refreshAll refreshes people of one provider. It starts no new request after retryInterval, so that a provider that
// does not respond cannot delay the others for long.
func (r *Refresher) refreshAll(ctx context.Context, state *fsm.State, people []*fsm.Person) error {
	rand.Shuffle(len(people), func(i, j int) { people[i], people[j] = people[j], people[i] })
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	deadline := time.Now().Add(retryInterval)
	for _, person := range people {
		if ctx.Err() != nil || time.Now().After(deadline) {
			break
		}
		group.Go(func() error {
			result, err := r.Client.Refresh(ctx, state, person)
			if err != nil && ctx.Err() == nil {
				r.Log.Warn("cannot refresh a person's roles", "person", person.Name(), "error", display.Line(err.Error(), 300))
			}
			if result != nil {
				r.propose(ctx, fsm.Command{RefreshPerson: result})
			}
			return nil
		})
	}
	return group.Wait()
}

func (r *Refresher) propose(ctx context.Context, c fsm.Command) {
	if _, err := r.Propose(ctx, c); err != nil && ctx.Err() == nil {
		r.Log.Warn("cannot update sessions", "error", err)
	}
}

func lastRepoAdded(state *fsm.State) (at time.Time) {
	for repo := range state.Repos() {
		if repo.CreatedAt.After(at) {
			at = repo.CreatedAt
		}
	}
	return at
}

// isDue reports whether a person's profile is old, or lacks the forge's permissions for a new repository.
func isDue(state *fsm.State, person *fsm.Person, repoAdded, now time.Time) bool {
	provider, _ := state.SignInProvider(person.Provider)
	newRepo := provider.Kind != fsm.SignInOIDC && repoAdded.After(person.Checked) && !repoAdded.After(now)
	return len(person.Sealed) > 0 && (newRepo || now.Sub(person.Checked).Abs() >= RefreshInterval)
}
