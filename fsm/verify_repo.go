package fsm

import "fmt"

// verifyRepos checks the index of repositories, and that every build and remote belongs to one.
func (s *State) verifyRepos() error {
	if s.version < sinceRepos {
		return nil
	}
	for r := range s.Repos() {
		if byID, _ := s.RepoByID(r.ID); byID != r || r.ID > s.lastRepo {
			return fmt.Errorf("repository %s is not indexed by its ID %d", r.Name, r.ID)
		}
	}
	if s.repos.Len() != s.repoIDs.Len() {
		return fmt.Errorf("%d repositories, but the index has %d", s.repos.Len(), s.repoIDs.Len())
	}
	for b := range s.Builds(0) {
		if r, ok := s.RepoByID(b.RepoID); !ok || r.Name != b.Commit.Repo {
			return fmt.Errorf("build %d of %s has the wrong repository ID %d", b.ID, b.Commit.Repo, b.RepoID)
		}
	}
	for remote := range s.Remotes() {
		if _, ok := s.Repo(remote.Repo); !ok {
			return fmt.Errorf("remote %s has no repository", remote.Repo)
		}
	}
	return nil
}
