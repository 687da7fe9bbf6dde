package pullrequests

import (
	"context"
	"net/http"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/pipeline"
)

func (fx *fixture) isBots(b *fsm.Build) bool {
	job := &fsm.Job{ID: fsm.JobID{Build: b.ID, Seq: 1}, Kind: fsm.KindRun, Repo: repo, Spec: &pipeline.Job{}}
	return fx.state.JobGrant(b, job).Bot != ""
}

func TestPusherDecidesWhoseBuildItIs(t *testing.T) {
	const bot = grant.Dependabot

	for name, c := range map[string]struct {
		pusher, author, committer string
		logFailure                int
		isBots                    bool
	}{
		"a bot pushes under a person's name": {bot, "otter", "otter", 0, true},
		"a person pushes":                    {"ann", "ann", "ann", 0, false},
		"a person pushes a bot's commit":     {"ann", bot, bot, 0, false},
		"an App pushes a bot's commit":       {"format[bot]", bot, "ann", 0, true},
		"no log, and a bot has rebased":      {bot, "otter", bot, http.StatusNotFound, true},
		"no access, and a person pushes":     {"ann", "ann", "ann", http.StatusForbidden, false},
	} {
		t.Run(name, func(t *testing.T) {
			forEachForge(t, func(t *testing.T, fx *fixture) {
				fx.wantBuilds("", pull(1, 1))
				pushed := pull(1, 2)
				pushed.CommitAuthor = c.author
				pushed.Committer = c.committer
				opened := pushed
				opened.Number = 2

				fx.forge.FailPushLog(c.logFailure)
				fx.forge.LogPush(repo, pushed.Branch, pushed.SHA, c.pusher)
				fx.forge.LogPush(repo, pushed.Branch, pull(1, 3).SHA, "bob")
				for range 100 { // at least one page
					fx.forge.LogPush(repo, "other", pushed.SHA, "bob")
				}

				for _, b := range fx.wantBuilds("1 synchronize, 2 opened", pushed, opened) {
					if got := fx.isBots(b); got != c.isBots {
						t.Errorf("pull request %d is the bot's: %t", b.Commit.PullRequest, got)
					}
				}
			})
		})
	}
}

func TestBuildWaitsForTheActivityLog(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.wantBuilds("", pull(1, 1))
		pushed := pull(1, 2)
		fx.forge.LogPush(repo, pushed.Branch, pushed.SHA, grant.Dependabot)

		fx.forge.FailPushLog(http.StatusTooManyRequests)
		if _, err := fx.checkNow(pushed); err == nil {
			t.Error("the check has ignored the rate limit")
		}

		fx.forge.FailPushLog(0)
		if !fx.isBots(fx.wantBuilds("1 synchronize", pushed)[0]) {
			t.Error("the build is not the bot's")
		}
	})
}

func TestDefaultBranchDoesNotWaitForTheActivityLog(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.must(fsm.Command{ObserveRepo: &fsm.ObserveRepo{Name: repo, CloneURL: fx.forge.CloneURL(repo), DefaultBranch: "main"}})
		fx.forge.FailPushLog(http.StatusTooManyRequests)

		var missed []fsm.Command
		for _, ref := range []string{"refs/heads/topic", "refs/heads/main", "refs/heads/other"} {
			missed = append(missed, fsm.Command{AddBuild: &fsm.AddBuild{Commit: fsm.Commit{Repo: repo, Ref: ref}}})
		}

		var proposed []fsm.Command
		_, err := fx.WithBots(func(_ context.Context, commands []fsm.Command) ([]fsm.Result, error) {
			proposed = commands
			return nil, nil
		})(t.Context(), missed)

		if err == nil || len(proposed) != 1 || proposed[0].AddBuild != missed[1].AddBuild {
			t.Errorf("proposed %d builds, want only that of main; error: %v", len(proposed), err)
		}
	})
}
