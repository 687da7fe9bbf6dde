package fsm

import (
	"fmt"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// verifyRepos checks that the IDs of repositories are unique, and that every build and remote has a repository.
func (s *State) verifyRepos() error {
	if s.version < stateversion.Repos {
		return nil
	}
	seen := make(map[RepoID]bool)
	for r := range s.Repos() {
		if seen[r.ID] || r.ID > s.lastRepo {
			return fmt.Errorf("repository %s has the duplicate or unassigned ID %d", r.Name, r.ID)
		}
		seen[r.ID] = true
	}
	for b := range s.Builds(0) {
		if _, ok := s.Repo(b.Commit.Repo); !ok {
			return fmt.Errorf("build %d of %s has no repository", b.ID, b.Commit.Repo)
		}
	}
	for remote := range s.Remotes() {
		if _, ok := s.Repo(remote.Repo); !ok {
			return fmt.Errorf("remote %s has no repository", remote.Repo)
		}
	}
	return nil
}
