package pullrequests

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// emptyForge has no pull requests. It replaces the fake server, which cannot run in virtual time.
type emptyForge struct {
	forge.Client
	err      error
	listings int
}

func (f *emptyForge) OpenPullRequests(context.Context, string) ([]forge.PullRequest, error) {
	f.listings++
	return nil, f.err
}

// The leader runs for almost 10 minutes, and a node returns after 65 s.
func TestSchedule(t *testing.T) {
	for err, want := range map[error]int{
		nil:                          3,
		forge.ErrNoPullRequestAccess: 3,
		&forge.Error{Code: http.StatusBadGateway}:                                          61,
		&forge.Error{Code: http.StatusForbidden, RateLimited: true, RetryAfter: time.Hour}: 1,
	} {
		synctest.Test(t, func(t *testing.T) {
			fx := newFixture(t, &forgetest.Forge{Kind: "gitea", Token: "right", URL: "http://forge.test"})
			client := &emptyForge{err: err}
			fx.Client = func(*fsm.ForgeCredentials) (forge.Client, error) { return client, nil }

			back := make(chan struct{}, 1)
			fx.Back = back
			time.AfterFunc(65*time.Second, func() { back <- struct{}{} })

			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute-time.Second)
			defer cancel()
			if runErr := fx.Run(ctx); runErr != nil || client.listings != want {
				t.Errorf("%v: %d listings, want %d; error: %v", err, client.listings, want, runErr)
			}
		})
	}
}

func TestRepositoryShowsTheError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, &forgetest.Forge{Kind: "gitea", Token: "right", URL: "http://forge.test"})
		client := new(emptyForge)
		fx.Client = func(*fsm.ForgeCredentials) (forge.Client, error) { return client, nil }

		for _, err := range []error{forge.ErrNoPullRequestAccess, nil, &forge.Error{Code: http.StatusBadGateway}, nil} {
			client.err = err
			index := fx.state.Index()

			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			runErr := fx.Run(ctx)
			cancel()

			r, _ := fx.state.Repo(repo)
			if runErr != nil || r.PullRequests == nil || (r.PullRequests.Error != "") != (err != nil) {
				t.Fatalf("%v: the record is %+v; error: %v", err, r.PullRequests, runErr)
			}
			if writes := fx.state.Index() - index; writes > 2 {
				t.Errorf("%v: %d log entries", err, writes)
			}
		}
	})
}
