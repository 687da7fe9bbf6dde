package checkout

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
)

// All pushes of a repository share a mirror, but each has its own tags and shallow boundary. These
// are read from the bundle's header and kept in memory. The mirror has the ref refs/narwhal/SHA
// only if it has the commit's complete history. It has an empty file in importedDir for each bundle
// whose objects it has, so that a base is imported only once.

const importedDir = "narwhal-bundles"

// history is a bundle.History whose tags were validated.
type history struct {
	tags    []ref
	shallow []string
}

// imports caches the histories of recently used bundles. Each bundle's map has the same keys as the result of
// bundle.Header.Histories.
type imports struct {
	mu       sync.Mutex
	byDigest map[string]*imported
}

type imported struct {
	histories map[string]history
	used      time.Time
}

// get returns the histories of a bundle, or nil if the bundle was not imported.
func (i *imports) get(digest string) map[string]history {
	i.mu.Lock()
	defer i.mu.Unlock()
	found := i.byDigest[digest]
	if found == nil {
		return nil
	}
	found.used = time.Now()
	return found.histories
}

func (i *imports) put(digest string, histories map[string]history) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.byDigest == nil {
		i.byDigest = map[string]*imported{}
	}
	maps.DeleteFunc(i.byDigest, func(_ string, old *imported) bool { return time.Since(old.used) > minIdleTime })
	i.byDigest[digest] = &imported{histories, time.Now()}
}

func (i *imports) clear() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.byDigest = nil
}

// importAll imports commits from the bundles uploaded by `narwhal push`.
func (m *mirror) importAll(ctx context.Context, batch []*fetchRequest) {
	for _, req := range batch {
		done, err := m.hasCommitAndTags(ctx, req.commit) // several jobs of a build may be in the batch
		if !done && err == nil {
			err = m.importOne(ctx, req.commit)
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			err = fmt.Errorf("import bundle %s of %s: %w", shortSHA(req.commit.Bundle), m.Repo, err)
		}
		req.finish(err)
	}
}

// importOne imports the bundle of c. If c.SHA is empty, the bundle's header names the commit.
func (m *mirror) importOne(ctx context.Context, c fsm.Commit) (err error) {
	if m.bundles == nil {
		return fmt.Errorf("pushed bundles are %w", ErrForbidden)
	}
	path, err := m.bundles.Path(ctx, c.Bundle, c.Holders)
	if err != nil {
		if c.SHA != "" && m.hasFullHistory(ctx, c.SHA) { // the job can run without tags
			return nil
		}
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	header, pack, err := bundle.ReadHeader(f)
	if err != nil {
		return fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	if header.Hash != m.Hash {
		return fmt.Errorf("the bundle's object format %s does not match the commit: %w", header.Hash, ErrInvalid)
	}
	if c.SHA = cmp.Or(c.SHA, header.Commit()); c.SHA == "" {
		return fmt.Errorf("a bundle that narwhal push did not create is an %w base", ErrInvalid)
	}
	histories, err := m.importMissing(ctx, c, header, pack)
	if err == nil {
		err = m.markImported(c.Bundle)
	}
	if err == nil {
		m.imports.put(c.Bundle, histories)
	}
	return err
}

// importMissing imports a bundle's bases and its pack, unless the mirror has all of its commits and tags.
func (m *mirror) importMissing(ctx context.Context, c fsm.Commit, header bundle.Header,
	pack io.Reader) (map[string]history, error) {
	histories, hasTags, err := m.resolveHistories(ctx, header)
	all := hasTags
	for key := range histories {
		all = all && m.hasFullHistory(ctx, cmp.Or(key, c.SHA))
	}
	if err != nil || all {
		return histories, err
	}
	if err := m.importBases(ctx, c.BundleBases); err != nil {
		return nil, err
	}
	if err = m.importPack(ctx, c, header, pack); err == nil && !hasTags {
		histories, _, err = m.resolveHistories(ctx, header)
	}
	return histories, err
}

// importBases imports the bases that the mirror lacks. The presence of a base's commit proves nothing, because it may
// have come from a shallow clone.
func (m *mirror) importBases(ctx context.Context, bases []fsm.Blob) error {
	for _, base := range bases {
		if !digestPattern.MatchString(base.Digest) {
			return fmt.Errorf("base digest %.80q is %w: want a SHA-256 hash", base.Digest, ErrInvalid)
		}
		if _, err := os.Stat(filepath.Join(m.dir, importedDir, base.Digest)); err == nil {
			continue
		}
		if err := m.importOne(ctx, fsm.Commit{Bundle: base.Digest, Holders: base.Holders}); err != nil {
			return fmt.Errorf("import the earlier upload %s: %w; push again", shortSHA(base.Digest), err)
		}
	}
	return nil
}

// markImported records that the mirror has a bundle's objects. If a crash loses the file, the import is repeated.
func (m *mirror) markImported(digest string) error {
	dir := filepath.Join(m.dir, importedDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, digest), nil, 0o644)
}

// resolveHistories looks up the header's tags in the mirror. It omits tags with invalid names and tags whose objects
// are missing. all is false if any object is missing.
func (m *mirror) resolveHistories(ctx context.Context, header bundle.Header) (histories map[string]history, all bool, err error) {
	histories, all = map[string]history{}, true
	for key, h := range header.Histories() {
		if key != "" && checkSHA(key) != nil {
			return nil, false, fmt.Errorf("submodule commit %.80q: %w", key, ErrInvalid)
		}
		resolved := history{shallow: h.Shallow}
		for name, oid := range h.Tags {
			target, err := m.info(ctx, oid+"^{}")
			switch {
			case errors.Is(err, fs.ErrNotExist):
				all = false
			case err != nil:
				return nil, false, err
			case checkRef(name) == nil:
				resolved.tags = append(resolved.tags, ref{name: name, oid: oid, target: target.oid})
			}
		}
		histories[key] = resolved
	}
	return histories, all, nil
}

// importPack stores the bundle's objects and checks that its commits are among them.
func (m *mirror) importPack(ctx context.Context, c fsm.Commit, header bundle.Header, pack io.Reader) error {
	for _, need := range header.Needs {
		if ok, err := m.has(ctx, need); err != nil || !ok {
			return fmt.Errorf("the bundle requires commit %s: %w", shortSHA(need), cmp.Or(err, errNoPrerequisite))
		}
	}
	var commits, shallow []string
	for key, h := range header.Histories() {
		commits, shallow = append(commits, cmp.Or(key, c.SHA)), append(shallow, h.Shallow...)
	}
	if err := m.indexPack(ctx, pack, shallow); err != nil {
		return errors.Join(err, m.clearLeftovers())
	}
	for _, sha := range commits {
		if ok, err := m.has(ctx, sha); err != nil || !ok {
			return fmt.Errorf("look up commit %s in the bundle: %w", shortSHA(sha), cmp.Or(err, ErrNotFound))
		}
		if len(shallow) > 0 {
			continue
		}
		if err := m.pinCommit(sha); err != nil {
			return err
		}
	}
	return nil
}

// indexPack runs git index-pack, which checks every object and every link as a fetch does. Git's
// own import of a bundle checks nothing and needs the file protocol.
func (m *mirror) indexPack(ctx context.Context, pack io.Reader, shallow []string) error {
	args := []string{"index-pack", "--stdin", "--fix-thin", "--strict=" + toleratedArg()}
	pack, large := isLargePack(pack)
	if !large { // many builds share few cores
		args = append(args, "--threads=1")
	}
	inv := invocation{gitDir: m.dir, stdin: pack}
	if len(shallow) > 0 {
		file := filepath.Join(m.dir, "import-shallow.lock") // clearLeftovers removes it after a crash
		if err := os.WriteFile(file, []byte(strings.Join(shallow, "\n")+"\n"), 0o644); err != nil {
			return err
		}
		defer os.Remove(file)
		inv.env = []string{"GIT_SHALLOW_FILE=" + file}
	}
	err := m.receivePack(ctx, inv, args...)
	if gitErr, ok := errors.AsType[*gitError](err); ok && errors.Is(gitErr.kind, ErrTransport) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// largePack is the number of objects from which git indexes a pack with several threads.
const largePack = 10_000

// isLargePack reads a pack's header, and returns a reader for the whole pack.
func isLargePack(pack io.Reader) (_ io.Reader, large bool) {
	buffered := bufio.NewReader(pack)
	header, err := buffered.Peek(12) // git reports an error
	return buffered, err == nil && binary.BigEndian.Uint32(header[8:]) >= largePack
}

// hasFullHistory reports whether the commit was imported with its whole history.
func (m *mirror) hasFullHistory(ctx context.Context, sha string) bool {
	o, err := m.info(ctx, "refs/narwhal/"+sha)
	return err == nil && o.oid == sha
}

// pinCommit creates a ref for a commit. Like git, it writes a lock file and renames it. The caller holds the write
// lock, so an existing lock file was left by a failed write.
func (m *mirror) pinCommit(sha string) error {
	path := filepath.Join(m.dir, "refs", "narwhal", sha)
	// pack-refs removes empty directories.
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.RemoveAll(path + ".lock"); err != nil {
		return err
	}
	if err := writeSynced(path+".lock", []byte(sha+"\n")); err != nil {
		return err
	}
	return os.Rename(path+".lock", path)
}
