package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// commitGraph maps a part of a history's commits to their parents.
type commitGraph map[string][]string

func (g commitGraph) has(sha string) bool {
	_, ok := g[sha]
	return ok
}

// load adds a commit and its ancestors, to the given depth. It reports whether m has all of them.
func (g commitGraph) load(ctx context.Context, m *mirror, sha string, depth int) (complete bool, err error) {
	if ok, err := m.has(ctx, sha); !ok || err != nil {
		return false, err
	}
	complete = true
	level, seen := []string{sha}, map[string]bool{sha: true}
	for ; depth > 0 && len(level) > 0; depth-- {
		var next []string
		for _, sha := range level {
			if !g.has(sha) {
				switch parents, err := m.parents(ctx, sha); {
				case errors.Is(err, fs.ErrNotExist):
					complete = false
				case err != nil:
					return false, err
				default:
					g[sha] = parents
				}
			}
			for _, p := range g[sha] {
				if !seen[p] {
					seen[p], next = true, append(next, p)
				}
			}
		}
		level = next
	}
	return complete, nil
}

// maxCachedCommits limits reader.parents. It exceeds two histories of the greatest of comparisonDepths.
const maxCachedCommits = 8192

// parents returns the parents of a commit. The caller must not modify them.
func (m *mirror) parents(ctx context.Context, sha string) (parents []string, err error) {
	err = m.withReader(ctx, func(r *reader) error {
		var cached bool
		if parents, cached = r.parents[sha]; cached {
			return nil
		}
		kind, data, err := r.read(sha)
		if err != nil {
			return err
		}
		if kind != "commit" {
			return fmt.Errorf("it is a %s: %w", kind, ErrCorrupt)
		}
		if r.parents == nil || len(r.parents) == maxCachedCommits {
			r.parents = map[string][]string{}
		}
		parents = parseParents(data)
		r.parents[sha] = parents
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w", shortSHA(sha), err)
	}
	return parents, nil
}

func parseParents(commit []byte) (parents []string) {
	// Like git, read only the lines that directly follow the tree. Later headers can have any name.
	_, afterTree, _ := bytes.Cut(commit, []byte("\n"))
	for line := range bytes.Lines(afterTree) {
		p, found := bytes.CutPrefix(bytes.TrimSuffix(line, []byte("\n")), []byte("parent "))
		if !found {
			break
		}
		parents = append(parents, string(p))
	}
	return parents
}

// boundary returns the commits that have a parent outside the graph, sorted.
func (g commitGraph) boundary() (shas []string) {
	for sha, parents := range g {
		if slices.ContainsFunc(parents, func(p string) bool { return !g.has(p) }) {
			shas = append(shas, sha)
		}
	}
	slices.Sort(shas)
	return shas
}

// reachable returns sha and its ancestors in the graph. Like git, it ignores all parents of a boundary commit.
func (g commitGraph) reachable(sha string, boundary []string) map[string]bool {
	found := map[string]bool{sha: true}
	for queue := []string{sha}; len(queue) > 0; queue = queue[1:] {
		if _, stop := slices.BinarySearch(boundary, queue[0]); stop {
			continue
		}
		for _, p := range g[queue[0]] {
			if !found[p] {
				found[p], queue = true, append(queue, p)
			}
		}
	}
	return found
}

// mergeBase returns the merge base of a and b if the graph proves that it is the only one in the full history, and
// otherwise "". For that, every boundary commit that either reaches must be an ancestor of both. The missing history
// then has only ancestors of common commits, which cannot be merge bases.
func (g commitGraph) mergeBase(a, b string) string {
	boundary := g.boundary()
	fromA, fromB := g.reachable(a, boundary), g.reachable(b, boundary)
	if slices.ContainsFunc(boundary, func(sha string) bool { return fromA[sha] != fromB[sha] }) {
		return ""
	}
	var common []string
	hasCommonChild := map[string]bool{}
	for sha := range fromA {
		if fromB[sha] {
			common = append(common, sha)
		}
		if _, cut := slices.BinarySearch(boundary, sha); fromB[sha] && !cut {
			for _, p := range g[sha] {
				hasCommonChild[p] = true
			}
		}
	}
	if bases := slices.DeleteFunc(common, func(sha string) bool { return hasCommonChild[sha] }); len(bases) == 1 {
		return bases[0]
	}
	return ""
}

// inFirstParentHistory reports whether following first parents from head leads to sha within the graph.
func (g commitGraph) inFirstParentHistory(sha, head string) bool {
	for head != sha && len(g[head]) > 0 {
		head = g[head][0]
	}
	return head == sha
}

// comparisonDepths are the depths at which shallowHistory looks for a merge base.
var comparisonDepths = []int{4, 32, 256, 2048}

// shallowHistory fetches enough history to compare a and b. It returns their merge base and the shallow store's commits
// down to it. If base is "", the caller must use the mirror instead, which then has both commits. That is so if the
// mirror has been cloned, or if there is no single merge base within comparisonDepths.
func (m *mirror) shallowHistory(ctx context.Context, a, b fsm.Commit) (g commitGraph, base string, err error) {
	if err := checkSHA(b.SHA); err != nil {
		return nil, "", err
	}
	for _, depth := range comparisonDepths {
		if !m.usesShallow(ctx) {
			break
		}
		g = commitGraph{}
		err := m.shallow.ensureDepth(ctx, depth, a.SHA, b.SHA)
		for _, sha := range []string{a.SHA, b.SHA} {
			if err == nil {
				_, err = g.load(ctx, m.shallow, sha, depth)
			}
		}
		if cloneMayHelp(ctx, err) {
			break
		}
		if err != nil {
			return nil, "", err
		}
		if base = g.mergeBase(a.SHA, b.SHA); base != "" {
			return g, base, nil
		}
	}
	if err := m.ensureOrRepair(ctx, a); err != nil {
		return nil, "", err
	}
	return nil, "", m.ensureOrRepair(ctx, b)
}

func withSHA(c fsm.Commit, sha string) fsm.Commit {
	c.SHA = sha
	return c
}
