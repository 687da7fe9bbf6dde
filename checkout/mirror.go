package checkout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// mirror is a bare repository with all of a remote's branches and tags, and any other commits that were requested.
// A shallow store is also a mirror value; see shallow.go.
type mirror struct {
	label
	dir     string
	remote  remote // zero for a mirror of pushed bundles
	git     git
	pool    *readerPool
	bundles BundleSource
	peers   PeerTransport // may be nil
	log     *slog.Logger

	shallow *mirror    // nil in a shallow store and in a temporary repository
	parent  *mirror    // set in a shallow store
	listing refListing // used in a shallow store

	cloning      atomic.Bool        // the first fetch from the remote is running
	stopPrefetch context.CancelFunc // guarded by Mirrors.mu

	createMu sync.Mutex   // held while the directory is verified or created
	packsMu  sync.RWMutex // held while packs are replaced, and for reading while they are opened for a peer

	transfer atomic.Pointer[transfer] // set while git receives a pack
	rejectMu sync.RWMutex             // held while a rejected pack is deleted, and for reading during withCheckedPacks

	readMu    sync.Mutex // guards reader and idleTimer
	reader    *reader
	idleTimer *time.Timer

	// writeLock is a semaphore held by the one caller that modifies the mirror.
	writeLock   chan struct{}
	initialized bool // the directory was created or verified; guarded by writeLock

	directFetchFailed time.Time // guarded by writeLock
	busy              bool      // a shallow store's last direct fetch was for several commits; guarded by writeLock

	waitMu  sync.Mutex
	waiting []*fetchRequest

	refsMu sync.Mutex
	refs   []ref             // cached for workspaces; nil after a change
	peeled map[string]string // the targets of the tags that were last in refs, by object ID

	fresh   freshness // which builds the fetched refs are current for
	imports imports   // tags and shallow commits of pushed bundles

	used, usedOnDisk time.Time // last use, and its persisted value; guarded by Mirrors.mu

	usedCommits map[string]bool // since the last prune; true if in usedFile; guarded by Mirrors.mu
}

// label identifies a mirror. It is stored as narwhal.json before the directory is renamed into place, so a directory
// with the right name and label is complete.
type label struct {
	Repo   string `json:"repo"`   // Commit.Repo
	Source string `json:"source"` // the clone URL, "anonymous URL", push:REPO or push/ID:REPO
	Hash   string `json:"hash"`   // sha1 or sha256
}

const labelFile = "narwhal.json"

// mirrorFor validates a commit and returns its mirror.
func (s *Mirrors) mirrorFor(ctx context.Context, c fsm.Commit) (*mirror, error) {
	return s.findMirror(c, scopeOf(ctx).Repo, isAnonymous(ctx), s.git.protocols(ctx))
}

// findMirror is mirrorFor with Scope.Repo, Access.Anonymous and the allowed protocols given directly.
func (s *Mirrors) findMirror(c fsm.Commit, repo fsm.RepoID, anonymous bool, protocols []string) (*mirror, error) {
	if err := checkSHA(c.SHA); err != nil {
		return nil, err
	}
	if c.Ref != "" {
		if err := checkRef(c.Ref); err != nil {
			return nil, err
		}
	}
	l := label{Repo: c.Repo, Source: c.CloneURL, Hash: "sha1"}
	if len(c.SHA) == 64 {
		l.Hash = "sha256"
	}
	var r remote
	host, path := "push", c.Repo
	if c.Bundle == "" {
		var err error
		if r, err = parseRemote(c.CloneURL, protocols); err != nil {
			return nil, err
		}
		host, path = r.host, r.path
		if anonymous { // a URL has no spaces
			l.Source = "anonymous " + l.Source
		}
	} else {
		if !digestPattern.MatchString(c.Bundle) {
			return nil, fmt.Errorf("bundle digest %q is %w: want a SHA-256 hash", c.Bundle, ErrInvalid)
		}
		l.Source = "push:" + c.Repo
		if repo != 0 {
			l.Source = fmt.Sprintf("push/%d:%s", repo, c.Repo)
		}
	}
	name := mirrorName(host, path, l.Hash+"\x00"+l.Source)
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.mirrors[name]
	if m == nil {
		m = s.newMirror(l, filepath.Join(s.cfg.Dir, name))
		s.mirrors[name] = m
	}
	if m.remote != r { // a mirror found by Open has no remote until its first use
		m.remote, m.shallow.remote = r, r
	}
	m.recordUse()
	m.recordCommit(c.SHA)
	return m, nil
}

func (s *Mirrors) newMirror(l label, dir string) *mirror {
	at := func(dir string) *mirror {
		return &mirror{
			label: l, dir: dir, git: s.git, pool: s.pool, bundles: s.cfg.Bundles, peers: s.cfg.Peers, log: s.log,
			writeLock: make(chan struct{}, 1), listing: refListing{lock: make(chan struct{}, 1)},
		}
	}
	m := at(dir)
	m.shallow = at(filepath.Join(m.objects(), shallowDir, "store.git"))
	m.shallow.parent = m
	return m
}

// lock acquires the write lock, unless ctx is done first.
func (m *mirror) lock(ctx context.Context) error {
	select {
	case m.writeLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *mirror) unlock() { <-m.writeLock }

// scan deletes incomplete mirrors, and leftover files in complete ones. It registers the complete mirrors so that
// Have lists them.
func (s *Mirrors) scan() error {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("open mirrors: %w", err)
	}
	for _, e := range entries {
		dir := filepath.Join(s.cfg.Dir, e.Name())
		if strings.HasPrefix(e.Name(), ".") && !strings.HasPrefix(e.Name(), ".new-") || !e.IsDir() {
			continue
		}
		if l, ok := readLabel(dir); ok && isRepository(dir) {
			m := s.newMirror(l, dir)
			if err := m.installReceived(); err != nil {
				return fmt.Errorf("open mirrors: %w", err)
			}
			// An interrupted fetch may have left a large temporary pack.
			if err := errors.Join(m.clearLeftovers(), m.clearShallowLeftovers(), deleteBrokenRefs(dir)); err != nil {
				s.log.Warn("cannot remove leftover files from mirror", "repo", l.Repo, "error", err)
			}
			s.mirrors[e.Name()] = m
			continue
		}
		s.log.Warn("deleting incomplete mirror", "dir", e.Name())
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("open mirrors: %w", err)
		}
	}
	return nil
}

func (s *Mirrors) mirroredRepos() []string {
	var repos []string
	for _, m := range s.mirrors {
		if _, err := os.Stat(filepath.Join(m.dir, labelFile)); err == nil {
			repos = append(repos, m.Repo)
		}
	}
	slices.Sort(repos)
	return slices.Compact(repos)
}

func readLabel(dir string) (l label, ok bool) {
	data, err := os.ReadFile(filepath.Join(dir, labelFile))
	if err != nil || json.Unmarshal(data, &l) != nil {
		return label{}, false
	}
	return l, !strings.HasPrefix(filepath.Base(dir), ".new-")
}

// isRepository reports whether git would recognize dir as a repository.
func isRepository(dir string) bool {
	for name, prefix := range map[string]string{"HEAD": "ref: refs/", "config": "[core]"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || !strings.HasPrefix(string(data), prefix) {
			return false
		}
	}

	for _, name := range []string{"objects/pack", "refs"} {
		if info, err := os.Lstat(filepath.Join(dir, name)); err != nil || !info.IsDir() {
			return false
		}
	}
	return true
}

// initialize creates the mirror's directory unless a valid one exists, and removes the lock files left by a killed
// git. The caller holds the write lock.
func (m *mirror) initialize() error {
	if m.initialized && isRepository(m.dir) {
		return nil
	}
	if err := m.createIfInvalid(); err != nil {
		return fmt.Errorf("create mirror of %s: %w", m.Repo, err)
	}
	if err := m.clearLeftovers(); err != nil {
		return fmt.Errorf("clean mirror of %s: %w", m.Repo, err)
	}
	m.initialized = true
	return nil
}

// createIfInvalid creates the directory unless a valid one exists. For a shallow store, it first does so for the parent,
// whose write lock another caller may hold.
func (m *mirror) createIfInvalid() error {
	if m.parent != nil {
		if err := m.parent.createIfInvalid(); err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(m.dir), 0o755); err != nil {
			return err
		}
	}
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if l, ok := readLabel(m.dir); ok && l.Source == m.Source && l.Hash == m.Hash && isRepository(m.dir) {
		return nil
	}
	return m.create()
}

// create writes an empty repository under a temporary name, without running git, and then renames it. A crash leaves
// either a complete mirror or none.
func (m *mirror) create() error {
	m.stopReaders()
	m.imports.clear()
	if err := errors.Join(m.git.root.restore(), os.RemoveAll(m.dir)); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(m.dir), ".new-")
	if err != nil {
		return err
	}
	config := "[core]\n\trepositoryformatversion = 0\n\tbare = true\n"
	if m.Hash == "sha256" {
		config = "[core]\n\trepositoryformatversion = 1\n\tbare = true\n[extensions]\n\tobjectFormat = sha256\n"
	}
	config += "[gc]\n\tauto = 0\n\tpruneExpire = never\n" // in case someone runs git here manually
	data, err := json.Marshal(m.label)
	if err != nil {
		return err
	}
	for _, d := range []string{"objects/pack", "objects/info", "refs/heads", "refs/tags", "refs/narwhal"} {
		if err := os.MkdirAll(filepath.Join(tmp, d), 0o755); err != nil {
			return err
		}
	}
	for name, text := range map[string]string{"HEAD": "ref: refs/heads/main\n", "config": config, labelFile: string(data)} {
		if err := writeSynced(filepath.Join(tmp, name), []byte(text)); err != nil {
			return err
		}
	}
	// Containers that run as other users must be able to read the objects.
	if err := os.Chmod(tmp, 0o755); err != nil {
		return err
	}
	if err := os.Rename(tmp, m.dir); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(m.dir))
}

// clearLeftovers removes lock files and partial packs. The caller holds the write lock, so any such file belongs to
// a dead process.
func (m *mirror) clearLeftovers() error {
	if err := os.RemoveAll(filepath.Join(m.dir, receivingDir)); err != nil {
		return err
	}
	objects := m.objects()
	return filepath.WalkDir(m.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() {
			if filepath.Dir(path) == objects && (len(name) == 2 || name == shallowDir) {
				return fs.SkipDir
			}
			return nil
		}
		leftover := strings.HasSuffix(name, ".lock") || path == filepath.Join(m.dir, "packed-refs.new")
		if strings.HasPrefix(path, objects+"/") { // outside objects/, tmp_x could be a branch
			leftover = leftover || strings.HasPrefix(name, "tmp_") || strings.HasSuffix(name, ".keep")
		}
		if leftover {
			return os.Remove(path)
		}
		return nil
	})
}

func writeSynced(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}
