// Package source reads the files of a pushed commit through its forge's API, so that a build that needs no checkout
// needs no fetch.
//
// Invariants:
//
//   - A commit is opened only if the forge reports it as the head of its branch. Git decides all other cases.
//   - A file has the contents that git would read. Otherwise the result is an error, and the caller uses git.
//   - Commit statuses have priority: reading stops when half of the rate limit is used.
//
// Start reading at Reader.Open. tree.go reads the files.
package source

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/link"
)

const (
	// pause is how long a repository uses only git after an error, and a forge after its quota has run low.
	pause = 10 * time.Minute
	// requestTimeout limits the delay that an unresponsive API adds to a build.
	requestTimeout = 3 * time.Second
)

// Reader reads commits for the plan jobs of one node. It is safe for concurrent use.
type Reader struct {
	clients *forge.Pool
	log     *slog.Logger
	cache   objectCache

	mu          sync.Mutex
	repos       map[repoKey]*repoState
	pausedUntil map[string]time.Time // by repoKey.quota
}

type repoKey struct {
	quota string // the forge's name, and the account of a GitHub App's installation
	path  string
}

type repoState struct {
	plans       int  // between Open and Done
	avoidsGit   bool // no build was planned yet, or the last one needed nothing from git
	pausedUntil time.Time
}

// NewReader returns a Reader. It needs its own pool, because it changes the CA bundles of the credentials.
func NewReader(clients *forge.Pool, log *slog.Logger) *Reader {
	return &Reader{clients: clients, log: log, repos: map[repoKey]*repoState{}, pausedUntil: map[string]time.Time{}}
}

// Close closes the idle connections.
func (r *Reader) Close() { r.clients.CloseIdleConnections() }

// keyOf returns the repository of a plan job. ok is false unless the job is the first plan of a push to a branch, and
// git would use the forge's credentials too.
func keyOf(w *link.Work) (key repoKey, ok bool) {
	c, access := w.Commit, w.Access
	isPush := c.Event == fsm.EventPush && c.Branch() != "" && c.Bundle == "" && !c.Unverified
	if !isPush || w.FollowUp != nil || access == nil || access.Forge == nil || len(access.Credentials) > 0 {
		return key, false
	}

	key = repoKey{access.Forge.Name, access.ForgePath}
	if access.Forge.AppID != 0 {
		key.quota += " " + forge.Owner(key.path)
	}
	return key, true
}

// Open returns the files and the message of a plan job's commit, or nil if the caller must fetch the commit. fetched
// reports whether the node has it already. The caller must call Done in either case.
//
// Only the plan shows whether a build needs git, so Open expects that it is like the repository's last build. It leaves
// concurrent plans to git, which gets all their commits with one fetch. The first plan uses the API, because a shallow
// fetch for it would only delay the clone that a job may need.
func (r *Reader) Open(ctx context.Context, w *link.Work, fetched func() bool) (files *Tree, message string) {
	key, ok := keyOf(w)
	if !ok || !r.begin(key) || fetched() {
		return nil, ""
	}
	credentials := *w.Access.Forge
	credentials.CABundle = cmp.Or(credentials.CABundle, w.CABundle) // the leader sends it only for an App
	client, err := r.clients.Client(&credentials)
	if err != nil {
		return nil, "" // git reports it
	}
	ctx = forge.WithLowQuota(ctx, func() { r.pauseForge(key, pause) })
	files = &Tree{ctx: ctx, reader: r, client: client, repo: key, commit: w.Commit.SHA}

	var lister sync.WaitGroup
	var rootErr error
	lister.Go(func() { files.root, rootErr = files.list(forge.Directory{Commit: files.commit}) })
	head, err := request(files, func(ctx context.Context) (forge.Branch, error) {
		return client.Branch(ctx, key.path, w.Commit.Branch())
	})
	lister.Wait()
	if err != nil || rootErr != nil || head.Name != w.Commit.Branch() || head.SHA != w.Commit.SHA {
		return nil, ""
	}
	return files, head.Message
}

// begin counts a plan, and reports whether it should use the API.
func (r *Reader) begin(key repoKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	repo := r.repos[key]
	if repo == nil {
		repo = &repoState{avoidsGit: true}
		r.repos[key] = repo
	}
	repo.plans++
	now := time.Now()
	return repo.avoidsGit && repo.plans == 1 && now.After(repo.pausedUntil) && now.After(r.pausedUntil[key.quota])
}

// Done ends the plan that Open has started. needsGit reports whether the plan or one of its jobs needs the commit in a
// mirror.
func (r *Reader) Done(w *link.Work, needsGit bool) {
	key, ok := keyOf(w)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	repo := r.repos[key]
	repo.plans--
	repo.avoidsGit = !needsGit
}

func (r *Reader) pauseForge(key repoKey, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if until := time.Now().Add(d); until.After(r.pausedUntil[key.quota]) {
		r.pausedUntil[key.quota] = until
	}
}

// pauseRepo makes the next plans of a repository use git, because they would probably meet the same problem.
func (r *Reader) pauseRepo(key repoKey, err error) {
	r.log.Debug("cannot read a commit through the forge's API; using git", "repo", key.path, "error", err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.repos[key].pausedUntil = time.Now().Add(pause)
}
