package outcomes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	branchPrefix = "refs/heads/"
	mainRef      = branchPrefix + "main"
	queuePrefix  = branchPrefix + "gh-readonly-queue/main/"
	directories  = "abc"
)

// dirSet is a set of directories, with one bit for each.
type dirSet uint8

const allDirs dirSet = 1<<len(directories) - 1

func dirOf(name string) dirSet { return 1 << strings.Index(directories, name) }

type commit struct {
	id       int
	sha      string
	parent   *commit
	merged   *commit               // the second parent, or nil
	contents [len(directories)]int // of each directory: the id of the commit that last changed it
	skipCI   bool
	variant
}

// variant selects one form of a repository's pipeline files.
type variant struct{ broken, unscheduled, wide bool }

// diff returns the directories that differ from those of base. If base is nil, all do.
func (c *commit) diff(base *commit) (changed dirSet) {
	for i := range c.contents {
		if base == nil || c.contents[i] != base.contents[i] {
			changed |= 1 << i
		}
	}
	return changed
}

// contains reports whether other is c or one of its ancestors.
func (c *commit) contains(other *commit) bool {
	return c != nil && other != nil && c.id >= other.id && (c == other || c.parent.contains(other) || c.merged.contains(other))
}

// history returns c and its ancestors, newest first.
func (c *commit) history() []*commit {
	all := []*commit{c}
	for i := 0; i < len(all); i++ {
		for _, parent := range []*commit{all[i].parent, all[i].merged} {
			if parent != nil && !slices.Contains(all, parent) {
				all = append(all, parent)
			}
		}
	}

	slices.SortFunc(all, func(a, b *commit) int { return b.id - a.id })
	return all
}

// mergeBase returns the newest commit that both contain, or nil. other is nil for a branch that does not exist.
func (c *commit) mergeBase(other *commit) *commit {
	all := c.history()
	if i := slices.IndexFunc(all, other.contains); i >= 0 {
		return all[i]
	}
	return nil
}

// ancestor goes back n commits, or to the first.
func (c *commit) ancestor(n int) *commit {
	for ; n > 0 && c.parent != nil; n-- {
		c = c.parent
	}
	return c
}

// ref is a branch, tag or pull request of a repository.
type ref struct{ repo, name string }

func (r ref) main() ref { return ref{r.repo, mainRef} }

// branch returns the name of the branch, or "" for another kind of ref.
func (r ref) branch() string {
	if name, ok := strings.CutPrefix(r.name, branchPrefix); ok {
		return name
	}
	return ""
}

func (r ref) isTag() bool { return strings.HasPrefix(r.name, "refs/tags/") }

// remote holds the commits and refs of both repositories.
type remote struct {
	commits  map[string]*commit // by SHA
	heads    map[ref]*commit
	reported map[ref]*commit // by the last webhook
	tags     int
	queued   int // the number of merge groups
}

func newRemote() *remote {
	r := &remote{commits: map[string]*commit{}, heads: map[ref]*commit{}, reported: map[ref]*commit{}}
	for _, repo := range []string{appRepo, downstreamRepo} {
		r.heads[ref{repo, mainRef}] = r.add(commit{})
	}
	return r
}

func (r *remote) add(c commit) *commit {
	c.id = len(r.commits) + 1
	c.sha = fmt.Sprintf("%040x", c.id)
	r.commits[c.sha] = &c
	return &c
}

// webhook reports a change of a ref. before is nil if the ref is new.
type webhook struct {
	event          string
	ref            ref
	before, commit *commit
	fork           bool
}

func branchOf(e *event) ref { return ref{e.repo(), branchPrefix + cmp.Or(e.Ref, "main")} }

// push applies a push, pull request or tag. It returns nil if no webhook is sent.
func (r *remote) push(e *event) *webhook {
	w := &webhook{event: e.Do, ref: branchOf(e)}
	switch e.Do {
	case doPullRequest:
		w.ref.name = "refs/pull/" + cmp.Or(e.Ref, "1") + "/head"
	case doTag:
		r.tags++
		w.ref.name = fmt.Sprintf("refs/tags/v%d", r.tags)
	}
	w.before = r.heads[w.ref]
	w.commit = cmp.Or(w.before, r.heads[w.ref.main()]).ancestor(e.Back)
	if e.Do != doTag && (e.Back == 0 || e.Touch+e.Edit != "") {
		w.commit = r.commitOn(w.commit, e)
	}
	r.heads[w.ref] = w.commit
	// A ref that returns to the commit of its last webhook may get no second build; package sim covers that.
	if e.Missed || w.commit == w.before || w.commit == r.reported[w.ref] {
		return nil
	}
	r.reported[w.ref] = w.commit
	return w
}

// queueRef returns a branch of the merge queue for the pull request with this number.
func queueRef(pull, n int) ref {
	return ref{appRepo, fmt.Sprintf("%spr-%d-%040x", queuePrefix, pull, n)}
}

// enqueue creates a merge group. Its commit is the result of merging a pull request into main.
func (r *remote) enqueue() *webhook {
	r.queued++
	branch := queueRef(1, r.queued)
	r.heads[branch] = r.commitOn(r.heads[branch.main()], &event{})
	return &webhook{event: doPullRequest, ref: branch, commit: r.heads[branch]}
}

// queuePush returns the webhook for the push that has created the newest merge group, or nil if there is none to send.
func (r *remote) queuePush() *webhook {
	branch := queueRef(1, r.queued)
	if r.reported[branch] == r.heads[branch] {
		return nil
	}
	r.reported[branch] = r.heads[branch]
	return &webhook{event: doPush, ref: branch, commit: r.heads[branch]}
}

func (r *remote) commitOn(parent *commit, e *event) *commit {
	c := r.add(commit{parent: parent, contents: parent.contents, skipCI: e.Edit == editSkipCI, variant: variant{
		broken:      e.Edit == editBreak,
		unscheduled: parent.unscheduled != (e.Edit == editUnschedule),
		wide:        parent.wide != (e.Edit == editWiden),
	}})
	for _, dir := range e.Touch {
		c.contents[strings.IndexRune(directories, dir)] = c.id
	}
	return c
}

// merge returns a commit that merges other into parent. A directory that both have changed gets a new version.
func (r *remote) merge(parent, other *commit) *commit {
	c := r.commitOn(parent, &event{})
	c.merged = other

	base := parent.mergeBase(other)
	for i, version := range other.contents {
		switch {
		case version == base.contents[i]:
		case c.contents[i] == base.contents[i]:
			c.contents[i] = version
		default:
			c.contents[i] = c.id
		}
	}
	return c
}
