package checkout

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Until a mirror has been cloned, callers that need little history use its shallow store: a second repository with
// objects but no refs. A commit in it has its whole tree, and may lack its parents. The store has its own write lock,
// so a plan does not wait while a job clones the mirror. It is inside the mirror's object directory, so containers can
// read it, and it is evicted with the mirror. shallow_fetch.go fills it. partial.go has the case in which it stays in use.

const shallowDir = "shallow" // in the mirror's object directory

// Scope tells the methods of Mirrors how much to fetch, and where else to get it. With the zero Scope, they fetch the
// full history from the remote.
type Scope struct {
	// Depth is the number of commits that the caller will check out or read, as in clone.depth. Methods that compare
	// commits fetch more if they need it.
	Depth int
	// Peers lists nodes that may have the repository, best first.
	Peers []fsm.NodeID
	// Repo identifies the repository of a pushed commit, or is 0 if unknown. It selects the mirror together with the
	// name, because a name can pass to another repository, and a job can read all objects of its mirror.
	Repo fsm.RepoID
	// RefsAfter makes Refresh and RefHead ask the remote, unless a request has started since then.
	RefsAfter time.Time
}

type scopeKey struct{}

// WithScope returns a context with which the methods of Mirrors apply a scope.
func WithScope(ctx context.Context, scope Scope) context.Context {
	return context.WithValue(ctx, scopeKey{}, scope)
}

func scopeOf(ctx context.Context) Scope {
	scope, _ := ctx.Value(scopeKey{}).(Scope)
	return scope
}

// cloned reports whether the mirror has received its first objects and refs.
func (m *mirror) cloned() bool { return !m.cloning.Load() && len(m.packs()) > 0 }

// packs returns the paths of the mirror's packs, without their extensions.
func (m *mirror) packs() []string {
	paths, _ := m.listPacks() // a missing mirror has no packs
	return paths
}

func (m *mirror) listPacks() (paths []string, err error) {
	dir := filepath.Join(m.objects(), "pack")
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".idx"); ok && strings.HasPrefix(name, "pack-") {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths, err
}

// usesShallow reports whether the caller's fetches go to the shallow store.
func (m *mirror) usesShallow(ctx context.Context) bool {
	if scopeOf(ctx).Depth <= 0 || m.shallow == nil || m.remote.url == "" {
		return false
	}
	return !m.cloned() || m.isPartial()
}

// storeWith returns the shallow store if it has the commit, and m lacks it or is partial. Otherwise it returns m.
func (m *mirror) storeWith(ctx context.Context, sha string) *mirror {
	if m.shallow == nil || len(m.shallow.packs()) == 0 {
		return m
	}
	if len(m.packs()) > 0 && !m.isPartial() {
		if ok, _ := m.has(ctx, sha); ok {
			return m
		}
	}
	if ok, _ := m.shallow.has(ctx, sha); ok {
		return m.shallow
	}
	return m
}

// workspaceStore returns the store for a workspace with the given clone.depth.
func (m *mirror) workspaceStore(ctx context.Context, c fsm.Commit, depth int) *mirror {
	if depth <= 0 || m.storeWith(ctx, c.SHA) == m {
		return m
	}
	// The mirror may have become partial after it supplied the commit.
	if lacking, _ := m.shallow.lackingDepth(ctx, depth, []string{c.SHA}); len(lacking) > 0 {
		if ok, _ := m.has(ctx, c.SHA); ok {
			return m
		}
	}
	return m.shallow
}

// ensureInScope fetches the commit with at least the history that the context's scope asks for.
func (m *mirror) ensureInScope(ctx context.Context, c fsm.Commit) error {
	if !m.usesShallow(ctx) {
		if err := m.ensureOrRepair(ctx, c); !m.usesShallow(ctx) { // the fetch may find a defect
			return err
		}
	}
	m.shallow.listing.follow(c)
	if err := m.shallow.ensureDepth(ctx, scopeOf(ctx).Depth, c.SHA); !cloneMayHelp(ctx, err) {
		return err
	}
	return m.ensureOrRepair(ctx, c)
}

// cloneMayHelp reports whether a full fetch can succeed after a shallow one has failed with err. Some servers send no
// shallow history, or only the commits that refs point to. The shallow store may also be corrupt.
func cloneMayHelp(ctx context.Context, err error) bool {
	if err == nil || ctx.Err() != nil || errors.Is(err, ErrAuth) || errors.Is(err, ErrForbidden) {
		return false
	}
	gitErr, ok := errors.AsType[*gitError](err)
	return !errors.Is(err, ErrTransport) || ok && containsAny(gitErr.stderr, "shallow", "--depth")
}

// clearShallowLeftovers removes the partial packs and temporary repositories that a crash has left in or beside the
// shallow store. Once the mirror has been cloned, no fetch would do that. Only Open may call it.
func (m *mirror) clearShallowLeftovers() error {
	dir := filepath.Dir(m.shallow.dir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); path == m.shallow.dir {
			err = errors.Join(err, m.shallow.clearLeftovers())
		} else {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// writeShallowFile tells git which commits of a repository have no parents there.
func writeShallowFile(gitDir string, boundary []string) error {
	path := filepath.Join(gitDir, "shallow")
	if len(boundary) == 0 { // even an empty file marks the repository as shallow
		return os.RemoveAll(path)
	}
	return replaceFile(path, strings.Join(boundary, "\n")+"\n")
}

// replaceFile replaces a file as git does. After a crash, clearLeftovers removes the temporary file.
func replaceFile(path, text string) error {
	if err := os.WriteFile(path+".lock", []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".lock", path)
}

// visibleTags returns the remote's tags that point to the given commits. It fetches the annotated ones into the shallow
// store m.
func (m *mirror) visibleTags(ctx context.Context, visible map[string]bool) ([]ref, error) {
	tags := slices.DeleteFunc(slices.Clone(m.listing.get()), func(r ref) bool {
		return !visible[r.target] || !strings.HasPrefix(r.name, "refs/tags/")
	})
	missing, err := m.missingObjects(ctx, objectIDs(tags))
	if len(missing) == 0 || err != nil {
		return tags, err
	}
	if err := m.lock(ctx); err != nil {
		return nil, err
	}
	defer m.unlock()
	if missing, err = m.missingObjects(ctx, missing); len(missing) == 0 || err != nil {
		return tags, err
	}
	var targets []string
	for _, tag := range tags {
		targets = append(targets, tag.target)
	}
	return tags, m.fetchDepth(ctx, 1, missing, targets)
}
