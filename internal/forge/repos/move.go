package repos

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
)

// ErrNotMoved is returned when narwhal does not follow the rename that a webhook reports.
var ErrNotMoved = errors.New("cannot confirm the rename")

// Mover follows renames and transfers at a forge. It works only on the leader.
type Mover struct {
	Renamer
	// AppLogin returns USER:TOKEN with which a GitHub App can read the repository that now has this path. Without it,
	// an App cannot confirm a rename.
	AppLogin func(ctx context.Context, forge *fsm.ForgeCredentials, path string) (string, error)
}

// Follow moves the repository named from to the location in a webhook. The webhook must be signed with that
// repository's secret. sameSecret is true if that is also the secret for the claimed name. Follow does nothing if the
// repository has already moved.
//
// The ID in a webhook does not prove a rename. The sender can choose it, and a reinstalled forge reuses IDs. Equal
// refs prove nothing either, because a mirror has them. So the forge must confirm that the old path leads to the new
// one. If the secret is not valid for the new name, that name must also not give the repository further secrets,
// or the ID tokens of another owner.
func (m Mover) Follow(ctx context.Context, from string, claim origin.Claim, sameSecret bool) error {
	s := m.State()
	claim = origin.Connected(s, claim)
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
	if _, issues := s.Setting("", settings.OIDCIssuer); issues && !sameSecret && path.Dir(from) != path.Dir(target.Move.Name) {
		return fmt.Errorf("%w: the new name would get the ID tokens of another owner", ErrNotMoved)
	}
	if !claim.KnownForge && !addedClusterWide(s, r) {
		return fmt.Errorf("%w: %s is not a configured forge host", ErrNotMoved, r.Host())
	}
	if err := m.confirm(ctx, s, r, claim); err != nil {
		return fmt.Errorf("%w: %w", ErrNotMoved, err)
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

// addedClusterWide reports whether an admin of all repositories added r. Any other admin could have chosen a server
// that confirms every rename.
func addedClusterWide(s *fsm.State, r *fsm.Repo) bool {
	token, ok := s.APITokenByName(r.AddedBy)
	return r.AddedBy == fsm.ByAdmin || ok && len(token.Repos) == 0
}
