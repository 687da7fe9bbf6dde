package fsm

import (
	"iter"
	"time"
)

// sinceRepos is the state version that added repositories and settings.
const sinceRepos = 7

// Repo is a repository that the cluster builds. It is created by a user or by its first build, and outlasts its
// builds. Its policy is in the settings with its name.
type Repo struct {
	Name      string    `json:"name"`                // such as "acme/api"
	CloneURL  string    `json:"clone_url,omitempty"` // empty if it has only had builds from `narwhal push`
	Forge     string    `json:"forge,omitempty"`     // kind of forge, such as "github", if known
	CreatedAt time.Time `json:"created_at"`
}

// Repo looks up a repository.
func (s *State) Repo(name string) (*Repo, bool) { return s.repos.Get(nameKey(name)) }

// Repos yields all repositories, ordered by name.
func (s *State) Repos() iter.Seq[*Repo] { return values(s.repos) }

func (tx *txn) putRepo(r *Repo) { tx.repos.Insert(nameKey(r.Name), r) }

// recordRepo creates the repository of a build if it does not exist.
func (tx *txn) recordRepo(b *Build) {
	if _, ok := tx.repos.Get(nameKey(b.Commit.Repo)); ok || tx.version < sinceRepos {
		return
	}
	tx.putRepo(&Repo{Name: b.Commit.Repo, CloneURL: b.Commit.CloneURL, Forge: b.Commit.Forge, CreatedAt: b.CreatedAt})
}
