package heads

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

func TestReplacedRepositoryIsNotBuilt(t *testing.T) {
	for name, run := range map[string]func(context.Context, Config) error{
		"catch-up": func(ctx context.Context, cfg Config) error { return New(cfg).Run(ctx) },
		"poll":     func(ctx context.Context, cfg Config) error { return NewPoller(cfg).Run(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.setWebhook("https://ci.test/hooks/github")
				if name == "poll" {
					poll := fsm.ChangeRepo{Name: "acme/api", Set: []fsm.SettingValue{{Name: settings.Poll, Value: "30s"}}, By: "ann"}
					if _, err := f.propose(t.Context(), []fsm.Command{{ChangeRepo: &poll}}); err != nil {
						t.Fatal(err)
					}
				}
				lead := func(defaultBranch string, identity error) *fsm.Repo {
					ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
					defer cancel()
					if err := run(ctx, Config{
						Watch: f.watch, Look: f.listRefs, Propose: f.propose, Log: slog.New(slog.DiscardHandler),
						Check:         func(fsm.Commit) error { return nil },
						DefaultBranch: func(context.Context, string) (string, error) { return defaultBranch, nil },
						CheckIdentity: func(context.Context, string) error { return identity },
					}); err != nil {
						t.Error(err)
					}
					r, _ := f.state.Repo("acme/api")
					return r
				}
				f.push("acme/api", "refs/heads/main", "1", true)
				lead("main", nil)
				f.push("acme/api", "refs/heads/main", "2", false)
				for _, branch := range []string{"main", "other"} {
					if r := lead(branch, errors.New("another ID")); r.PollError != "another ID" || r.DefaultBranch != "main" {
						t.Errorf("error %q, default branch %s", r.PollError, r.DefaultBranch)
					}
				}
				f.wantBuilds("main@1")
				if r := lead("main", nil); r.PollError != "" {
					t.Errorf("error %q", r.PollError)
				}
				f.wantBuilds("main@1 main@2")
			})
		})
	}
}
