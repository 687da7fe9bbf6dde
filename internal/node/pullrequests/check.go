package pullrequests

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/payload"
)

// maxBuilds is the number of pull requests that one check builds. The following checks build the rest.
const maxBuilds = 20

// comparison is one check of one repository.
type comparison struct {
	*Watcher
	repo   *fsm.Repo
	kind   fsm.TargetKind
	path   string // at the forge
	client forge.Client
	next   fsm.PullRequestHeads // replaces repo.PullRequests
}

// Check lists the open pull requests of a watched repository, and builds and records their changes. more is true if
// the next check should follow soon.
func (w *Watcher) Check(ctx context.Context, s *fsm.State, r *fsm.Repo) (more bool, err error) {
	target, path, _ := s.ConnectedForge(r.CloneURL)
	client, err := w.Client(s.ForgeCredentials(target))
	if err != nil {
		return false, err
	}
	open, err := client.OpenPullRequests(ctx, path)
	if err != nil {
		return false, fmt.Errorf("list the pull requests of %s: %w", path, err)
	}

	c := &comparison{Watcher: w, repo: r, kind: target.Kind, path: path, client: client}
	c.next = fsm.PullRequestHeads{Source: r.Host() + "/" + r.ForgeID, Digests: make(map[int]string)}
	missed := c.compare(open)
	if len(missed) == 0 && !c.changesRecord() {
		return false, nil
	}
	if err := w.CheckIdentity(ctx, r.Name); err != nil {
		return false, err
	}

	if len(missed) > 0 && !backoff.Sleep(ctx, w.Pause) {
		return false, ctx.Err()
	}
	more, err = c.buildAll(ctx, missed)
	return more, cmp.Or(err, c.record(ctx))
}

func (c *comparison) isFirst() bool {
	return c.repo.PullRequests == nil || c.repo.PullRequests.Source != c.next.Source
}

func (c *comparison) changesRecord() bool {
	return c.isFirst() || !maps.Equal(c.next.Digests, c.repo.PullRequests.Digests)
}

func digest(p forge.PullRequest) string {
	sum := sha256.Sum256([]byte(p.SHA + " " + p.Base))
	return hex.EncodeToString(sum[:8])
}

// compare returns the pull requests that need a build, oldest first, and adds the others to c.next.
func (c *comparison) compare(open []forge.PullRequest) (missed []forge.PullRequest) {
	if c.isFirst() {
		for _, p := range open {
			c.next.Baseline = max(c.next.Baseline, p.Number)
			c.next.Digests[p.Number] = digest(p)
		}
		return nil
	}

	c.next.Baseline = c.repo.PullRequests.Baseline
	for _, p := range slices.Backward(open) {
		if recorded, ok := c.repo.PullRequests.Digests[p.Number]; ok {
			c.next.Digests[p.Number] = recorded
		}

		switch {
		case p.SHA == "":
		case c.missedAction(p) == "":
			c.next.Digests[p.Number] = digest(p)
		default:
			missed = append(missed, p)
		}
	}
	return missed
}

// missedAction returns the action of the webhook that was missed for p, or "" if p needs no build.
func (c *comparison) missedAction(p forge.PullRequest) string {
	recorded, isRecorded := c.repo.PullRequests.Digests[p.Number]
	if recorded == digest(p) {
		return ""
	}

	ref := fmt.Sprintf("refs/pull/%d/head", p.Number)
	if c.kind == fsm.KindGitLab {
		ref = fmt.Sprintf("refs/merge-requests/%d/head", p.Number)
	}

	switch last, isBuilt := c.LastBuilt(c.repo.Name, ref); {
	case last.SHA == p.SHA && last.Base == p.Base:
		return ""
	case last.SHA == p.SHA:
		return activity.Edited
	case isBuilt, isRecorded:
		return activity.Synchronize
	case p.Number <= c.next.Baseline: // an old one that the earlier listings did not reach
		return ""
	}
	return activity.Opened
}

// buildAll builds up to maxBuilds pull requests. It continues after an error that may concern only one of them.
func (c *comparison) buildAll(ctx context.Context, missed []forge.PullRequest) (more bool, firstErr error) {
	built := 0
	for _, p := range missed {
		if built == maxBuilds {
			return true, firstErr
		}

		err := c.build(ctx, p)
		if errors.Is(err, activity.ErrIgnored) || errors.Is(err, agent.ErrBadCommit) {
			c.Log.Info("ignored a missed pull request", "repo", c.repo.Name, "number", p.Number, "reason", err)
			err = nil
		}
		if err == nil {
			c.next.Digests[p.Number] = digest(p)
			built++
			continue
		}

		err = fmt.Errorf("build pull request %d: %w", p.Number, err)
		if code := forge.StatusCode(err); code != http.StatusNotFound && code != http.StatusInternalServerError {
			return false, err
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return false, firstErr
}

// build adds the build of a pull request, unless its webhook has arrived or it was closed since the listing.
func (c *comparison) build(ctx context.Context, p forge.PullRequest) error {
	action := c.missedAction(p)
	if action == "" {
		return nil
	}

	event, err := c.client.PullRequestEvent(ctx, c.path, p.Number, action == activity.Opened)
	if err != nil || event == nil {
		return err
	}
	commit, err := c.Parse(ctx, c.repo.Name, c.kind, event.Type, event.Body)
	if err != nil {
		return err
	}

	commit.Action = action
	commit.Payload = payload.With(commit.Payload, payload.CatchUpKey, expr.Boolean(true))
	if err := c.setPusher(ctx, &commit, event); err != nil {
		return err
	}

	added, err := c.Propose(ctx, fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit, Missed: true}})
	if err != nil {
		return err
	}
	c.Log.Info("found a missed pull request", "repo", commit.Repo, "number", p.Number, "build", added.Build)
	return nil
}

func (c *comparison) record(ctx context.Context) error {
	if !c.changesRecord() {
		return nil
	}

	if old := c.repo.PullRequests; old != nil { // Watcher.report updates these
		c.next.Error = old.Error
		c.next.FailedAt = old.FailedAt
	}

	observed := fsm.ObserveRepo{Name: c.repo.Name, CloneURL: c.repo.CloneURL, PullRequests: &c.next}
	if _, err := c.Propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
		return fmt.Errorf("record the open pull requests: %w", err)
	}
	return nil
}
