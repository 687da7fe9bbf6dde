package origin

import (
	"errors"
	"fmt"

	"github.com/codepr/narwhal/fsm"
)

// ErrReplaced is returned if the path of a repository leads to another ID than the recorded one.
var ErrReplaced = errors.New("is now another repository at the forge")

// CheckID returns ErrReplaced if r is linked, and the forge has reported another ID for its path. An empty ID is
// unknown, and matches any other.
func CheckID(r *fsm.Repo, path, id string) error {
	if r.Link == nil || r.ForgeID == "" || id == "" || id == r.ForgeID {
		return nil
	}
	return fmt.Errorf("%s %w (ID %s, not %s); run `narwhal repo set %s` with --clone-url to set the new URL, "+
		"or with --webhook to give that repository the secrets", path, ErrReplaced, id, r.ForgeID, r.Name)
}

// checkClaimedID returns an error if a webhook for r is from another repository of its connected forge. The ID in a
// webhook from another server, such as a mirror, means nothing; the plan job then asks the forge.
func checkClaimedID(s *fsm.State, r *fsm.Repo, c Claim, elsewhere bool) error {
	forge, path, connected := s.ConnectedForge(r.CloneURL)
	err := CheckID(r, c.Name, c.ForgeID)
	if !connected || err == nil {
		return nil
	}
	if !elsewhere {
		return err
	}
	if sender, _, ok := s.ConnectedForge(c.CloneURL); !ok || sender.Connection.WebURL != forge.Connection.WebURL {
		return nil
	}
	return fmt.Errorf("narwhal uses the name %s for %s at the forge; to build both, free the name with `narwhal repo rename`",
		r.Name, path)
}

// KnowsCommit reports whether sha has been on a ref of a repository while its identity was not in doubt. Such a commit
// needs no new confirmation from a forge whose API is down.
func KnowsCommit(s *fsm.State, repo, ref, sha string) bool {
	for h := range s.Heads(repo) {
		if h.Ref == ref && h.SHA == sha {
			return true
		}
	}

	for b := range s.Builds(0) {
		c := &b.Commit
		wasOnRef := b.Verification == fsm.Verified || !c.Unverified && c.Bundle == ""
		if c.Repo == repo && c.Ref == ref && c.SHA == sha && wasOnRef && b.Jobs > 1 {
			return true
		}
	}
	return false
}
