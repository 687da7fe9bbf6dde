package heads

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// MaxNew is the maximum number of new refs that one check builds. The following checks build the rest.
const MaxNew = 20

// Head is a branch or tag on a remote, with its commit.
type Head struct {
	Ref string // such as "refs/heads/main"
	SHA string // the commit's SHA, even for an annotated tag
}

// Finding is the result of comparing a remote with the state.
type Finding struct {
	Build []fsm.Commit    // missed pushes
	Seen  []fsm.RefUpdate // ref updates to record
	Left  int             // new refs that are left for the next check
	Empty bool            // the remote lists no refs although some are known; the listing is ignored
}

// comparison holds what a remote's listing is compared with.
type comparison struct {
	remote *fsm.Remote
	stored map[string]string // the SHAs in the state, by ref
	// unstored has the SHAs of the previous listing that may not be in the state, because of fsm.MaxRepoHeads. It is nil
	// if this leader has not listed the remote yet.
	unstored map[string]string
	// missed is true if webhooks may have been lost. Otherwise unknown refs are only recorded.
	missed bool
	// firstRef is a ref that is built even by the remote's first check. Optional.
	firstRef string
	check    func(fsm.Commit) error
}

// decision is a Finding with the details that only this package needs.
type decision struct {
	Finding
	unstored map[string]string // for the next comparison
	invalid  error             // why one of the refs cannot be built
}

// decide returns the refs to build and to record. A ref that needs a build is recorded only with that build, so the
// next check finds the ones that are left.
func (c *comparison) decide(heads []Head) decision {
	d := decision{unstored: make(map[string]string)}
	if len(heads) == 0 && len(c.stored) > 0 {
		d.Empty = true
		return d
	}
	d.Seen = c.deletions(heads) // first, because they make room
	room, added := fsm.MaxRepoHeads-len(c.stored)+len(d.Seen), 0
	complete := c.unstored != nil || len(heads) <= fsm.MaxRepoHeads && len(c.stored) < fsm.MaxRepoHeads
	for _, h := range heads {
		stored := c.stored[h.Ref]
		previous := cmp.Or(stored, c.unstored[h.Ref])
		if c.needsBuild(h, previous, complete) {
			push := commit(c.remote, h, previous)
			if err := c.check(push); err != nil {
				d.invalid = fmt.Errorf("cannot build %q: %w", h.Ref, err)
				continue
			}
			if previous == "" && added == MaxNew {
				d.Left++
				continue
			}
			if previous == "" {
				added++
			}
			d.Build = append(d.Build, push)
		} else if stored != "" {
			continue // unchanged, or its webhook is probably in flight
		}
		if stored == "" {
			d.unstored[h.Ref] = h.SHA
			room--
		}
		if stored != "" || room >= 0 {
			d.Seen = append(d.Seen, fsm.RefUpdate{Ref: h.Ref, Was: stored, SHA: h.SHA})
		}
	}
	return d
}

// needsBuild reports whether h is the result of a push that has no build. complete is false if an unknown ref may be an
// old one that the state had no room for.
func (c *comparison) needsBuild(h Head, previous string, complete bool) bool {
	switch {
	case previous == h.SHA:
		return false
	case h.Ref == c.firstRef:
		return true
	}
	return c.missed && (previous != "" || c.remote.Looked && complete)
}

// deletions returns an update for each stored ref that the remote no longer has.
func (c *comparison) deletions(heads []Head) (updates []fsm.RefUpdate) {
	if !c.missed {
		return nil
	}
	gone := maps.Clone(c.stored)
	for _, h := range heads {
		delete(gone, h.Ref)
	}
	for _, ref := range slices.Sorted(maps.Keys(gone)) {
		updates = append(updates, fsm.RefUpdate{Ref: ref, Was: gone[ref]})
	}
	return updates
}

// commit returns the commit that the webhook would have reported. Its message and author are filled in later, by the
// plan job.
func commit(r *fsm.Remote, h Head, before string) fsm.Commit {
	c := fsm.Commit{Repo: r.Repo, CloneURL: r.CloneURL, Forge: r.Forge, SHA: h.SHA, Ref: h.Ref, Event: fsm.EventPush, Before: before}
	if strings.HasPrefix(h.Ref, "refs/tags/") {
		c.Event = fsm.EventTag
	}
	return c
}
