// Package checkout manages a node's copies of git repositories: one bare mirror per repository, and the workspaces
// created from it. It is the only package that runs git on behalf of the runner.
//
// Once Checkout returns, the workspace belongs to the job. After a step has run, its .git directory is untrusted,
// and git must never run in it on the host.
//
// Invariants:
//
//   - Input from a forge, webhook or repository (URLs, refs, SHAs, paths, file names, attributes, submodules) never
//     becomes a git option, a command, a hook, or a path outside its intended directory.
//   - Workspaces share a mirror's objects through git alternates. Its unreachable objects (prune.go) or the whole mirror
//     (evict.go) are therefore deleted only if no active workspace uses it.
//   - Packs are installed atomically, so a commit that is present has its complete tree. It also has its complete
//     history, unless it is in a shallow store (shallow.go).
//   - Objects may come from other nodes (peer_client.go), but branches and tags come only from the remote.
//   - Only one process uses the directory at a time.
//
// Start reading at Mirrors, then mirror (mirror.go), fetch.go, refresh.go and fetch_direct.go. git.go hardens git,
// remote.go validates input, and errors.go decides which errors are retried. Every git option that is used must exist
// in git 2.30 or have a fallback.
package checkout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gitversion"
)

// Each of these errors fails the job with the cause "checkout". The messages contain no secrets and can be shown on
// the build's page.
var (
	// ErrInvalid is returned when a URL, ref, SHA or path is invalid.
	ErrInvalid = errors.New("invalid")
	// ErrForbidden is returned when the node's configuration does not allow a protocol or host.
	ErrForbidden = errors.New("not allowed on this node")
	// ErrNotFound is returned when there is no such repository or commit.
	ErrNotFound = errors.New("not found")
	// ErrAuth is returned when the server requires credentials or rejects them.
	ErrAuth = errors.New("access denied")
	// ErrTransport is returned when the server is unreachable, disconnects or times out. A retry may succeed.
	ErrTransport = errors.New("transfer failed")
	// ErrCorrupt is returned when the received objects are corrupt or malicious.
	ErrCorrupt = errors.New("rejected by git's integrity checks")
	// ErrNoLFS is returned when a job requests LFS files and git-lfs is not installed.
	ErrNoLFS = errors.New("clone.lfs needs git-lfs, which is not installed on this node")
)

// BundleSource returns the local path of a bundle uploaded by `narwhal push`.
type BundleSource interface {
	Path(ctx context.Context, digest string, holders []fsm.NodeID) (string, error)
}

// Config holds the settings for Open. Only Dir is required.
type Config struct {
	// Dir is the absolute path of the directory that holds the mirrors.
	Dir string
	// Protocols are the schemes allowed in clone URLs. Default: https, ssh. The other valid values are http, git and
	// file.
	Protocols []string
	// SubmoduleHosts are the hosts, other than a repository's own, that its submodules may be
	// fetched from. Each is a host or host:port. They get no credentials.
	SubmoduleHosts []string
	// Timeout limits each git process. Default: 10 minutes.
	Timeout time.Duration
	// Bundles supplies the commits that come from a bundle instead of a URL.
	Bundles BundleSource
	// Peers reaches the nodes in a Scope. If it is nil, all objects come from the remote.
	Peers PeerTransport
	// Relay, if not nil, replaces the remotes of builds, except for submodules and LFS files. It returns a connection to
	// UploadPack on one of the nodes in a Scope.
	Relay func(ctx context.Context, url string, nodes []fsm.NodeID) (io.ReadWriteCloser, error)
	// Home is the path of a local git checkout that is the source of all pushed commits, or empty if there is none.
	// The LFS files of pushed commits are copied from it.
	Home string
	// Credentials returns the credentials for a URL, or ok == false if there are none. They are passed in the
	// environment of a single git process, and are sent only to the URL's host.
	Credentials func(url string) (user, secret string, ok bool)
	// Env is the part of narwhal's environment that is passed to git; see Environment. PATH defaults to the standard
	// system directories.
	Env []string
}

// Mirrors is the set of a node's mirrors. It is safe for concurrent use.
type Mirrors struct {
	cfg  Config
	git  git
	log  *slog.Logger
	lock *os.File    // flock on Dir, held until Close
	pool *readerPool // limits the object readers

	prefetches sync.WaitGroup

	mu      sync.Mutex
	mirrors map[string]*mirror // by directory name
}

// Open locks the directory for this process and removes incomplete mirrors left by a crash. It fetches nothing.
func Open(cfg Config, log *slog.Logger) (*Mirrors, error) {
	if len(cfg.Protocols) == 0 {
		cfg.Protocols = []string{"https", "ssh"}
	}
	for _, p := range cfg.Protocols { // git would also accept ext, which runs commands
		if !slices.Contains(allProtocols, p) {
			return nil, fmt.Errorf("open mirrors: protocol %q: %w", p, ErrForbidden)
		}
	}
	if err := CheckSubmoduleHosts(cfg.SubmoduleHosts); err != nil {
		return nil, fmt.Errorf("open mirrors: %w", err)
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = 10 * time.Minute
	}
	if !filepath.IsAbs(cfg.Dir) {
		return nil, fmt.Errorf("open mirrors %s: the path must be absolute", cfg.Dir)
	}
	program, err := gitversion.Find()
	if err != nil {
		return nil, fmt.Errorf("open mirrors: git is required on every node that runs jobs: %w", err)
	}
	home := filepath.Join(cfg.Dir, homeDir)
	if err := os.MkdirAll(home, 0o700); err != nil {
		return nil, fmt.Errorf("open mirrors: %w", err)
	}
	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	removeCAFiles(cfg.Dir)
	root := &rootDir{path: cfg.Dir, env: cfg.Env, log: log}
	if cfg.Env, err = withSystemCAs(cfg.Env, cfg.Dir, log); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	s := &Mirrors{
		cfg: cfg, log: log, lock: lock, mirrors: map[string]*mirror{},
		git: newGit(program, root, cfg), pool: &readerPool{},
	}
	if err := errors.Join(clearKeys(cfg.Dir), s.scan()); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

// homeDir is git's HOME. It is empty, so that git reads no user configuration.
const homeDir = ".home"

func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open mirrors: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("open mirrors %s: in use by another narwhal process: %w", dir, err), f.Close())
	}
	return f, nil
}

// Ensure fetches the commit into its mirror, with at least the history that the context's Scope asks for. If the commit
// is already there, no git process is started. Concurrent callers for one repository share a fetch.
func (s *Mirrors) Ensure(ctx context.Context, c fsm.Commit) error {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return markPermanent(err)
	}
	return markPermanent(m.ensureInScope(ctx, c))
}

// ensureOrRepair calls ensure. If that fails because the mirror is corrupt, it repairs the mirror and tries again.
func (m *mirror) ensureOrRepair(ctx context.Context, c fsm.Commit) error {
	err := m.ensure(ctx, c)
	if err != nil && m.repair(ctx, c) {
		err = m.ensure(ctx, c)
	}
	return err
}

// ReadFile reads a file of a commit that Ensure has fetched. It reads from the object store, never from a working
// tree, and follows symbolic links only within the commit. It returns fs.ErrNotExist if there is no such file, and
// rejects files larger than 16 MiB.
func (s *Mirrors) ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error) {
	if !fs.ValidPath(path) || path == "." || hasControl(path) {
		return nil, fmt.Errorf("read file %q: %w", path, ErrInvalid)
	}
	data, err := s.readObject(ctx, c, c.SHA+":"+path, "blob")
	if err != nil {
		return nil, fmt.Errorf("read file %s of %s: %w", path, shortSHA(c.SHA), err)
	}
	return data, nil
}

// readObject reads an object of a commit by its git revision name. It returns fs.ErrNotExist if there is no such object
// of the wanted kind.
func (s *Mirrors) readObject(ctx context.Context, c fsm.Commit, name, want string) ([]byte, error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return nil, err
	}
	store := m.storeWith(ctx, c.SHA)
	kind, data, err := store.contents(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errTooBig) && m.repairStore(ctx, store, c) {
		store = m
		kind, data, err = m.contents(ctx, name)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, store.missingFileError(ctx, c.SHA)
	case err == nil && kind != want:
		return nil, fs.ErrNotExist
	}
	return data, err
}

// missingFileError returns fs.ErrNotExist if the commit is in the mirror, and ErrNotFound if it is not. A missing
// commit must not be mistaken for a commit without a narwhal.yml.
func (m *mirror) missingFileError(ctx context.Context, sha string) error {
	ok, err := m.has(ctx, sha)
	if err == nil && !ok {
		err = fmt.Errorf("commit %w in the mirror", ErrNotFound)
	}
	return cmp.Or(err, fs.ErrNotExist)
}

// ObjectsDir returns the object directory that the commit's workspaces use as a git alternate. For git to work
// inside a container, it must be mounted there read-only at the same path. ObjectsDir returns "" for an invalid
// commit.
func (s *Mirrors) ObjectsDir(c fsm.Commit) string { return s.RepoObjectsDir(0, c) }

// RepoObjectsDir is ObjectsDir for a commit that is fetched with the given Scope.Repo.
func (s *Mirrors) RepoObjectsDir(repo fsm.RepoID, c fsm.Commit) string {
	m, err := s.findMirror(c, repo, false, allProtocols) // nothing is fetched
	if err != nil {
		return ""
	}
	return m.objects()
}

// Have returns the names (Commit.Repo) of the repositories that are mirrored on this node. The runner reports them
// to the scheduler. The method's name is fixed by the runner.Checkout interface.
func (s *Mirrors) Have() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mirroredRepos()
}

// Close stops the mirrors' git processes and unlocks the directory. No other method may be called during or after
// Close.
func (s *Mirrors) Close() error {
	s.stopPrefetches()
	s.pool.close()
	s.git.http.closeIdleConnections()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.mirrors {
		m.stopReaders()
	}
	if err := s.lock.Close(); err != nil {
		return fmt.Errorf("close mirrors: %w", err)
	}
	return nil
}

func shortSHA(sha string) string { return sha[:min(len(sha), 12)] }
