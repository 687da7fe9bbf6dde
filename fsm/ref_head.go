package fsm

import (
	"iter"
	"time"
)

// Remote is a repository on a git server for which pushes have been reported or a webhook is registered. Comparing the
// stored heads with the server's finds the pushes that were missed during an outage.
type Remote struct {
	Repo     string    `json:"repo"`
	CloneURL string    `json:"clone_url"` // from the latest push
	Forge    string    `json:"forge,omitempty"`
	PushedAt time.Time `json:"pushed_at"` // time of the latest reported push; zero if there was none
	// Looked is true once the remote has been fully polled. All its refs, up to MaxRepoHeads, are then stored, so an
	// unknown ref is a new one.
	Looked bool `json:"looked,omitempty"`
	// Restored is true from a restore or recovery until every push that the state lacked has a build.
	Restored bool `json:"restored,omitempty"`
}

// Head is the last known commit of a branch or tag on a remote.
type Head struct {
	Repo string `json:"repo"`
	Ref  string `json:"ref"` // such as "refs/heads/main"
	SHA  string `json:"sha"` // the commit's SHA, even for an annotated tag
	// Doubtful is true if the next push must be checked against the remote.
	Doubtful bool `json:"doubtful,omitempty"`
}

// PullRequestHeads holds the open pull requests of a repository that need no build from catch-up.
type PullRequestHeads struct {
	// Source identifies the repository at its forge. The record does not apply to another one.
	Source string `json:"source"`
	// Baseline is the highest number in the first listing.
	Baseline int `json:"baseline,omitempty"`
	// Digests has a digest of the head commit and the base branch, by number.
	Digests map[int]string `json:"digests,omitempty"`
	// Error is why the last check failed, and FailedAt is when that began.
	Error    string    `json:"error,omitempty"`
	FailedAt time.Time `json:"failed_at,omitzero"`
}

// Limits on remotes and heads. Above them, the least recently pushed remotes are evicted with their heads.
const (
	maxRemotes = 1_000
	maxHeads   = 50_000
	// MaxRepoHeads is the maximum number of heads stored for one remote.
	MaxRepoHeads = 5_000
)

// Remotes yields all remotes, ordered by repository.
func (s *State) Remotes() iter.Seq[*Remote] { return values(s.remotes) }

// Remote finds the remote of a repository.
func (s *State) Remote(repo string) (*Remote, bool) { return s.remotes.Get(nameKey(repo)) }

// Heads yields the stored heads of a repository, ordered by ref.
func (s *State) Heads(repo string) iter.Seq[*Head] {
	return func(yield func(*Head) bool) {
		it := s.heads.Root().Iterator()
		it.SeekPrefix(nameKey(repo, ""))
		for _, h, ok := it.Next(); ok && yield(h); _, h, ok = it.Next() {
		}
	}
}
