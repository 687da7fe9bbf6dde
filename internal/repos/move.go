package repos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/internal/origin"
)

// ErrNotMoved is returned when narwhal does not follow the rename that a webhook reports.
var ErrNotMoved = errors.New("cannot confirm the rename")

// compareTimeout limits the requests to the remote. It leaves time to enqueue the webhook.
const compareTimeout = 4 * time.Second

// Mover follows renames and transfers at a forge. It works only on the leader.
type Mover struct {
	Renamer
	// List returns the branches and tags at a URL.
	List func(ctx context.Context, cloneURL string, access *fsm.CloneAccess) ([]heads.Head, error)
}

// Follow moves the repository named from to the location in a webhook. The webhook must be signed with that
// repository's secret. sameSecret is true if that is also the secret for the claimed name. Follow does nothing if the
// repository has already moved.
//
// The ID in a webhook does not prove a rename. The sender can choose it, and a reinstalled forge reuses IDs. So the
// old URL must not serve a different repository. If the secret is not valid for the new name, the old URL must also
// lead to the new one, and the new name must not give the repository further secrets.
func (m Mover) Follow(ctx context.Context, from string, claim origin.Claim, sameSecret bool) error {
	s := m.State()
	target := origin.Resolve(s, claim)
	if target.Move == (origin.Move{}) {
		return nil
	}
	r, ok := s.Repo(from)
	if !ok || target.Name != from {
		return fmt.Errorf("%w: the repository has changed in the meantime", ErrNotMoved)
	}
	if scope := gainedScope(s, from, target.Move.Name); scope != "" && !sameSecret {
		return fmt.Errorf("%w: the new name would get the secrets of %s", ErrNotMoved, scope)
	}
	switch same, err := m.compare(ctx, s, r, target.Move.CloneURL); {
	case err != nil && !sameSecret:
		return fmt.Errorf("%w: the old and the new URL are not both readable", ErrNotMoved)
	case err == nil && !same:
		return fmt.Errorf("%w: the old URL serves a different repository", ErrNotMoved)
	}
	rename := fsm.RenameRepo{From: from, To: target.Move.Name, CloneURL: target.Move.CloneURL, By: fsm.ByWebhook}
	_, err := m.Rename(ctx, rename)
	if errors.Is(err, fsm.ErrRepoExists) || errors.Is(err, ErrUnreadable) {
		return fmt.Errorf("%w: %w", ErrNotMoved, err)
	}
	if err != nil && origin.Resolve(m.State(), claim).Move == (origin.Move{}) {
		return nil // another webhook has moved it
	}
	return err
}

// gainedScope returns a scope with secrets that applies to the name to but not to the name from, or "".
func gainedScope(s *fsm.State, from, to string) string {
	before, after := fsm.SecretScopes(from), fsm.SecretScopes(to)
	for secret := range s.Secrets() {
		if slices.Contains(after, secret.Repo) && !slices.Contains(before, secret.Repo) {
			return secret.Repo
		}
	}
	return ""
}

// compare reports whether the old and the new URL of a repository list the same refs. Forges redirect the old URL. If
// the lists differ, it asks once more, because a push may have come between the two requests.
func (m Mover) compare(ctx context.Context, s *fsm.State, r *fsm.Repo, newURL string) (same bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	for try := range 2 {
		var lists [2][]heads.Head
		var requests errgroup.Group
		for i, cloneURL := range []string{r.CloneURL, newURL} {
			requests.Go(func() (err error) {
				lists[i], err = m.List(ctx, cloneURL, s.CloneAccess(r.Name, cloneURL))
				return err
			})
		}
		if err := requests.Wait(); err != nil && try == 0 {
			return false, err
		}
		if len(lists[0]) > 0 && slices.Equal(lists[0], lists[1]) {
			return true, nil
		}
	}
	return false, nil
}
