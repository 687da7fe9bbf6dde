package agent

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/origin"
)

// requestQueue is a Queue that checks a request's clone URL against the cluster's state, and records the name of the
// request's API token.
type requestQueue interface {
	submit(ctx context.Context, request LeaderRequest) (Receipt, error)
}

// enqueue sends a delivery's commit to the queue. If forceKey is set, it is built even if it was built before.
func (h *Hooks) enqueue(ctx context.Context, d *inbox.Delivery, c fsm.Commit, forceKey string) (Receipt, error) {
	m := newMessage(c, d.ForgeID)
	if forceKey == "" {
		m.Commit.ReceivedAt, m.By = d.At, d.By
	}
	m.ExistingRepoOnly = c.Unverified && d.By == "" && !h.config.signerMayCreate(c)
	q, checksURL := h.queue.(requestQueue)
	switch {
	case c.Unverified && checksURL:
		return q.submit(ctx, LeaderRequest{message: m, Again: forceKey})
	case m.ExistingRepoOnly:
		return Receipt{}, fmt.Errorf("%w: %w", ErrBadCommit, origin.NameMismatchError(c))
	case forceKey != "":
		return h.record.Again(ctx, c, forceKey)
	}
	return h.queue.Publish(ctx, m.Commit, d.ForgeID)
}

// signerMayCreate reports whether a signed request may create a repository with the commit's clone URL. On a
// configured forge, the URL's path must match the repository's name, as in a webhook. On other hosts, the path may
// differ from the name only if the request is signed with the global secret, Config.Secret.
func (c Config) signerMayCreate(commit fsm.Commit) bool {
	u, err := url.Parse(commit.CloneURL)
	if err != nil {
		return false
	}
	onForge := false
	for _, forge := range slices.Concat(c.GitHubHosts, c.GitLabHosts, c.GiteaHosts) {
		base, err := url.Parse("//" + forge)
		if err != nil || !strings.EqualFold(base.Hostname(), u.Hostname()) {
			continue
		}
		if strings.EqualFold(strings.TrimSuffix(u.Path, ".git"), base.Path+"/"+commit.Repo) {
			return true
		}
		onForge = true
	}
	return origin.PathMatchesRepo(commit) || !onForge && c.repoSecret == "" && c.secretFor(commit.Repo) == c.Secret
}

// checkOrigin returns an error that wraps ErrBadCommit if m comes from a request that may not
// use its clone URL. If state is nil, every repository counts as new.
func (m *message) checkOrigin(state func() *fsm.State) error {
	if state != nil && origin.IsDoctorRepo(state(), m.Commit.Repo) {
		return fmt.Errorf("%w: %s is the repository of `narwhal doctor --build`; use another name, "+
			"or add the repository with `narwhal repo add`", ErrBadCommit, fsm.DoctorRepo)
	}
	if !m.Commit.Unverified {
		return nil
	}
	if state == nil {
		state = fsm.New
	}
	if err := origin.Check(state(), m.Commit, origin.Sender{Token: m.By, ExistingRepoOnly: m.ExistingRepoOnly}); err != nil {
		return fmt.Errorf("%w: %w", ErrBadCommit, err)
	}
	return nil
}

// checkQueue returns an error that wraps fsm.ErrQueueFull if m's repository is at its queue limit, or
// fsm.ErrRepoDisabled if it is disabled, or activity.ErrIgnored. A redelivery passes, because it adds no build. state may be nil.
func (m *message) checkQueue(state func() *fsm.State) error {
	if state == nil {
		return nil
	}
	s := state()
	if _, known := s.BuildByKey(m.Commit.Key()); known {
		return nil
	}
	if err := s.CheckRepoEnabled(m.Commit.Repo); err != nil {
		return err
	}
	if m.Commit.Activity != nil {
		if err := s.CheckActivity(&s.Resolved(m.command().AddBuild).Commit); err != nil {
			return err
		}
	}
	return s.CheckQueue(m.Commit.Repo)
}
