package heads

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// MaxNew is the maximum number of new refs that one check builds. A larger number usually means that a repository
// was imported, not that pushes were missed.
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
	Left  int             // new refs that are not built because there are too many
	Empty bool            // the remote lists no refs although some are known; the listing is ignored
}

// Decide compares a remote's heads with known, which maps refs to their recorded SHAs. Set missed if webhooks may
// have been lost. Decide then builds the refs that have moved, and also new refs unless this is the remote's first
// check. If missed is false, it only records unknown refs.
func Decide(r *fsm.Remote, known map[string]string, heads []Head, missed bool) Finding {
	var f Finding
	if len(heads) == 0 && len(known) > 0 {
		f.Empty = true
		return f
	}
	overLimit := len(heads) > fsm.MaxRepoHeads // not all refs are recorded, so an unknown one may be old
	present := make(map[string]bool, len(heads))
	added := 0
	for _, h := range heads {
		present[h.Ref] = true
		previous := known[h.Ref]
		switch {
		case previous == h.SHA || previous != "" && !missed:
			continue // in the second case, the webhook is probably in flight
		case previous != "":
			f.Build = append(f.Build, commit(r, h, previous))
		case !missed || !r.Looked:
		case overLimit || added == MaxNew:
			f.Left++
		default:
			added++
			f.Build = append(f.Build, commit(r, h, ""))
		}
		f.Seen = append(f.Seen, fsm.RefUpdate{Ref: h.Ref, Was: previous, SHA: h.SHA})
	}
	for _, ref := range slices.Sorted(maps.Keys(known)) {
		if missed && !present[ref] {
			f.Seen = append(f.Seen, fsm.RefUpdate{Ref: ref, Was: known[ref]})
		}
	}
	return f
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
