package repos

// This file checks the identity of a repository that no connected forge confirms.

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
)

// CheckIdentity returns origin.ErrReplaced if another repository is known to have taken over the path of r. If r is not
// linked to a connected forge, it first asks the forge's API, and records the ID. That API need not respond: a new
// repository sends no signed webhook unless the secret is shared, but it is usually public if narwhal can fetch it.
func (m Mover) CheckIdentity(ctx context.Context, r *fsm.Repo) error {
	s := m.State()
	if s.Version() < stateversion.SafeDefaults {
		return nil
	}

	if _, _, connected := s.ConnectedForge(r.CloneURL); !r.Replaced && (r.Link == nil || !connected) {
		if id := m.findID(ctx, s, r); id != "" && id != r.ForgeID {
			observed := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, ForgeID: id}
			if _, err := m.Proposer.Propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
				return fmt.Errorf("record the ID of %s: %w", r.Name, err)
			}
			s = m.State()
		}
	}

	if current, ok := s.Repo(r.Name); ok && current.Replaced {
		return errmark.With(fmt.Errorf("%s: %w", r.Name, s.CheckRepoEnabled(r.Name)), origin.ErrReplaced)
	}
	return nil
}

// findID returns the ID that the forge's API has for the path of r, or "" if that is unknown.
func (m Mover) findID(ctx context.Context, s *fsm.State, r *fsm.Repo) string {
	c := fsm.Commit{Repo: r.Name, CloneURL: r.CloneURL}
	site := origin.SiteOf(s, c)
	_, hasToken := s.ForgeOf(c)
	knowsAPI := hasToken || strings.HasPrefix(r.CloneURL, "http") || origin.Forge(r.CloneURL) != ""
	if !knowsAPI || site.APIURL == "" || !strings.Contains(site.Path, "/") { // GitLab would read a number as an ID
		return ""
	}

	bundle, _ := settings.For(s, r.Name).Text(settings.CABundle)
	transport := tlstrust.NewTransport(bundle)
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	q := forgeQuery{transport: transport, base: site.WebURL, from: site.Path, to: site.Path, kind: string(site.Kind)}
	if err := m.addCredentials(ctx, &q, s, r); err != nil { // an App has no token for another owner's repository
		q.password = ""
		q.api = strings.TrimSuffix(site.APIURL, "/")
	}

	repo, err := q.describe(ctx)
	if err != nil && q.token+q.password != "" { // a token for git may be invalid for the API
		q.token = ""
		q.password = ""
		repo, err = q.describe(ctx)
	}
	if err != nil || repo.ID <= 0 {
		return ""
	}
	return strconv.FormatInt(repo.ID, 10)
}
