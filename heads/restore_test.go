package heads

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

// TestPushesSinceTheBackupAreInterrupted confirms a restore before the remote responds. The pushes that the backup lacks
// may have been deployed, however many checks it takes to find them.
func TestPushesSinceTheBackupAreInterrupted(t *testing.T) {
	const repo, url = "acme/api", "https://h/acme/api"

	for _, polled := range []bool{false, true} {
		for _, tags := range []int{0, MaxNew + 1} {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				lead := func() { f.runLeader(time.Minute) }
				f.push(repo, "refs/heads/main", "1", true)
				lead()
				if polled {
					poll := []fsm.SettingValue{{Name: settings.Poll, Value: "10s"}}
					f.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: repo, Set: poll}})
					lead = func() { f.runPoller(time.Minute) }
				}

				for i := range tags {
					f.push(repo, fmt.Sprint("refs/tags/v", i), "1", false)
				}
				f.must(fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 5}})
				f.must(fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{By: "ann"}})
				f.down[url] = true
				lead()

				f.down[url] = false
				f.push(repo, "refs/heads/reported", "1", true)
				lead()
				f.push(repo, "refs/heads/later", "1", false)
				lead()

				found := 0
				for b := range f.state.Builds(0) {
					if !b.Missed {
						continue
					}

					found++
					if want := b.Commit.Event == fsm.EventTag; b.Interrupted != want {
						t.Errorf("polled %t, %d tags: %s has Interrupted = %t", polled, tags, b.Commit.Ref, b.Interrupted)
					}
				}
				if found != tags+1 {
					t.Errorf("polled %t: found %d pushes, want %d", polled, found, tags+1)
				}
			})
		}
	}
}

func (f *fixture) must(c fsm.Command) {
	f.t.Helper()
	if results, err := f.propose(f.t.Context(), []fsm.Command{c}); err != nil || results[0].Err != nil {
		f.t.Fatal(err, results)
	}
}

// runPoller runs a new leader's Poller for d.
func (f *fixture) runPoller(d time.Duration) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()

	poller := NewPoller(Config{
		Watch: f.watch, Look: f.listRefs, Propose: f.propose, Log: slog.New(slog.DiscardHandler),
		Check: func(fsm.Commit) error { return nil },
	})
	if err := poller.Run(ctx); err != nil {
		f.t.Error(err)
	}
}
