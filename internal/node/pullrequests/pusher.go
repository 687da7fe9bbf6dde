package pullrequests

// This file asks the forge who has pushed a commit, so that a bot's commit gets no secrets without its webhook either.

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// setPusher corrects the users of a pull request's commit. Unless the forge names a person as its pusher, it also counts
// as a bot's if its author or committer has that bot's name.
func (c *comparison) setPusher(ctx context.Context, commit *fsm.Commit, event *forge.PullRequestEvent) error {
	if commit.Action != activity.Opened {
		commit.Pusher = ""
		commit.Author = event.Author // it can become github.actor, and anyone can choose the name in a commit
	}

	s, _ := c.Watch()
	if s.Trust(&fsm.Build{Commit: *commit}) == fsm.TrustFork {
		return nil
	}

	pusher, bot, err := c.findPusher(ctx, s, commit, commit.SourceBranch)
	if err != nil {
		return err
	}
	if pusher == "" || strings.HasSuffix(pusher, "[bot]") {
		bot = cmp.Or(bot, s.BotLogin(*commit, event.CommitAuthor), s.BotLogin(*commit, event.Committer))
	} else {
		commit.Author = event.Author // on GitLab, it was the name in the commit
	}

	commit.Pusher = cmp.Or(bot, commit.Pusher, pusher)
	return nil
}

// findPusher returns the login that has pushed a commit to a branch, or "". bot is that login if it is a bot's.
func (w *Watcher) findPusher(
	ctx context.Context, s *fsm.State, c *fsm.Commit, branch string,
) (pusher, bot string, err error) {
	r, ok := s.Repo(c.Repo)
	if !ok || r.Link == nil || branch == "" {
		return "", "", nil
	}
	target, path, connected := s.ConnectedForge(r.CloneURL)
	if !connected {
		return "", "", nil
	}

	client, err := w.Client(s.ForgeCredentials(target))
	if err != nil {
		return "", "", err
	}
	if pusher, err = client.Pusher(ctx, path, branch, c.SHA); err != nil {
		return "", "", fmt.Errorf("find the pusher of %s: %w", branch, err)
	}

	if s.BotLogin(*c, pusher) != "" { // a similar name is harmless, because the grant compares the login
		bot = pusher
	}
	return pusher, bot, nil
}

type proposeFunc = func(context.Context, []fsm.Command) ([]fsm.Result, error)

// WithBots wraps the proposals of the catch-up of branches, which builds a pull request's commit too. It sets the pusher
// of the commits that a bot has pushed. If the forge fails, it still proposes the commands that need no response, and then
// returns the error.
func (w *Watcher) WithBots(propose proposeFunc) proposeFunc {
	return func(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
		s, _ := w.Watch()
		var ready []fsm.Command
		var forgeErr error
		for _, command := range commands {
			if needsPusher(s, command.AddBuild) {
				if c := &command.AddBuild.Commit; forgeErr == nil {
					_, c.Pusher, forgeErr = w.findPusher(ctx, s, c, c.Branch())
				}
				if forgeErr != nil {
					continue
				}
			}
			ready = append(ready, command)
		}

		if len(ready) == 0 {
			return nil, forgeErr
		}
		results, err := propose(ctx, ready)
		return results, cmp.Or(err, forgeErr)
	}
}

// needsPusher reports whether add, which may be nil, is for another branch than the default one.
func needsPusher(s *fsm.State, add *fsm.AddBuild) bool {
	if add == nil || add.Commit.Branch() == "" || s.Version() < stateversion.SafeDefaults {
		return false
	}

	r, ok := s.Repo(add.Commit.Repo)
	return !ok || add.Commit.Branch() != r.ProtectedBranch
}
