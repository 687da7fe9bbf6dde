package activities

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	scanInterval  = time.Second // between passes over the repositories
	retryInterval = 5 * time.Minute
	updateTimeout = 30 * time.Second
)

// Updater adds the events of activities to the webhooks that an earlier release has registered. It reads a repository's
// webhook once in a leader's term, and only if a file asks for such an event.
type Updater struct {
	Watch  func() (*fsm.State, <-chan struct{})
	Client ClientFunc
	Log    *slog.Logger
}

// Run updates webhooks until ctx is done.
func (u Updater) Run(ctx context.Context) error {
	type webhook struct {
		repo fsm.RepoID
		url  string
	}
	done, retryAt := make(map[webhook]bool), make(map[webhook]time.Time)
	for {
		s, changed := u.Watch()
		var retry <-chan time.Time
		for r := range s.Repos() {
			if !needsEvents(r) {
				continue
			}
			hook := webhook{r.ID, r.Link.WebhookURL}
			if !done[hook] && time.Now().After(retryAt[hook]) {
				done[hook], retryAt[hook] = u.update(ctx, s, r), time.Now().Add(retryInterval)
			}
			if !done[hook] && retry == nil {
				retry = time.After(retryInterval)
			}
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
		if !backoff.Sleep(ctx, scanInterval) {
			return nil
		}
	}
}

// needsEvents reports whether r has a registered webhook, and asks for an event that such a webhook may lack.
func needsEvents(r *fsm.Repo) bool {
	return r.Link != nil && r.Link.WebhookURL != "" && r.Subscribed != nil &&
		slices.ContainsFunc(r.Subscribed.List, func(s activity.Subscription) bool {
			return s.Event != activity.PullRequest && s.Event != activity.WorkflowRun
		})
}

// update reports whether the repository's webhook now has all events.
func (u Updater) update(ctx context.Context, s *fsm.State, r *fsm.Repo) bool {
	connected, path, ok := s.ConnectedForge(r.CloneURL)
	if !ok {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	client, err := u.Client(s.ForgeCredentials(connected))
	if err == nil {
		err = client.AddWebhookEvents(limited, path, r.Link.WebhookURL)
	}
	if err != nil && ctx.Err() == nil {
		u.Log.Warn("cannot add releases, issues and comments to the webhook; retrying", "repo", r.Name, "error", err)
	}
	return err == nil
}
