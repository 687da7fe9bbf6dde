package history

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// cursor iterates backwards over the builds of one segment that match a query. The query's conditions are translated
// into sets of table indexes or positions; a nil set allows everything.
type cursor struct {
	segment  *segment
	position int

	class         Class
	status, event int // table indexes, or -1 for any
	onlyResult    bool
	refs, authors fsm.Bitmap
	positions     []fsm.Bitmap
}

// newCursor returns a cursor after the last candidate, or nil if the index shows that no build matches.
func (v *View) newCursor(s *segment, q *Query) *cursor {
	x := s.index
	status, event := slices.Index(x.Statuses, q.Status), slices.Index(x.Events, q.Event)
	if q.Workflow != "" {
		status = -1 // the term has it
	}
	if q.Workflow == "" && q.Status != "" && status < 0 || q.Event != "" && event < 0 {
		return nil
	}
	if q.Event == "" {
		event = -1 // a build may have no event
	}
	refs, restricted := s.matchingRefs(q)
	if restricted && refs == nil {
		return nil
	}
	c := &cursor{segment: s, position: s.seek(q.Before), class: q.Class, status: status, event: event, refs: refs}
	c.onlyResult = q.onlyResult()
	if q.Author != "" {
		if c.authors = x.authorsWith(strings.ToLower(q.Author)); c.authors == nil {
			return nil
		}
	}
	if !c.searchSections(v, q) {
		return nil
	}
	return c
}

// searchSections applies the conditions that need more than the index. It returns false if no build passes one.
func (c *cursor) searchSections(v *View, q *Query) bool {
	s := c.segment
	require := func(positions fsm.Bitmap) bool {
		c.positions = append(c.positions, positions)
		return positions != nil
	}

	return (q.Branch == "" || require(v.withBranch(s, q))) &&
		(q.Workflow == "" || require(v.withTerm(s, workflowTerm(q.Workflow, q.Status)))) &&
		(!q.selectsJobs() || require(v.withJobs(s, q))) &&
		(q.SHA == "" || require(v.withSHA(s, q.SHA, nil))) &&
		(q.Text == "" || require(v.withText(s, strings.ToLower(q.Text))))
}

func (c *cursor) id() fsm.BuildID { return c.segment.id(c.position) }

// previous moves to the next older match. It returns false if there is none.
func (c *cursor) previous() bool {
	rows := c.segment.index.rows
	for i := c.position - 1; i >= 0; i-- {
		r := &rows[i]
		if c.refs != nil && !c.refs.Has(int(r.Ref)) || c.status >= 0 && !c.hasStatus(i) ||
			c.event >= 0 && int(r.Event) != c.event || r.Class&c.class != c.class ||
			c.authors != nil && !c.authors.Has(int(r.Author)) || c.segment.Deleted.Has(i) {
			continue
		}
		if !slices.ContainsFunc(c.positions, func(set fsm.Bitmap) bool { return !set.Has(i) }) {
			c.position = i
			return true
		}
	}
	return false
}

// hasStatus is Query.hasStatus for a position. The outcome of a finished build is its result or its status.
func (c *cursor) hasStatus(position int) bool {
	x := c.segment.index
	return int(x.Results[position]) == c.status || !c.onlyResult && int(x.rows[position].Status) == c.status
}

// matchingRefs returns the refs that pass the conditions on repository and ref. If restricted is false, all do.
func (s *segment) matchingRefs(q *Query) (refs fsm.Bitmap, restricted bool) {
	if q.withRemoved || q.Repo == "" && q.Ref == "" && q.Visible == nil && len(s.renames) == 0 {
		return nil, false
	}
	x := s.index
	add := func(repo int) {
		if name := s.repo(repo); name == "" || q.Visible != nil && !q.Visible(name) {
			return
		}
		lo, hi := int(x.RepoRefs[repo]), int(x.RepoRefs[repo+1])
		if q.Ref != "" {
			found, ok := x.Refs.find(q.Ref, lo, hi)
			if lo, hi = found, found+1; !ok {
				return
			}
		}
		for ref := lo; ref < hi; ref++ {
			refs.Set(ref)
		}
	}
	if q.Repo == "" {
		for repo := range x.Repos.len() {
			add(repo)
		}
		return refs, true
	}
	for _, name := range s.storedNames(q.Repo) {
		if repo, ok := x.Repos.find(name, 0, x.Repos.len()); ok {
			add(repo)
		}
	}
	return refs, true
}

// authorsWith returns the authors whose name contains text, which must be in lower case.
func (x *index) authorsWith(text string) (authors fsm.Bitmap) {
	if !strings.Contains(x.Authors.Text, text) {
		return nil
	}
	for i := range x.Authors.len() {
		if strings.Contains(x.Authors.at(i), text) {
			authors.Set(i)
		}
	}
	return authors
}

// withJobs returns the positions of the builds that have a matching job.
func (v *View) withJobs(s *segment, q *Query) (positions fsm.Bitmap) {
	if !slices.ContainsFunc(s.index.Outcomes, q.matchesOutcome) {
		return nil
	}
	for pair := range slices.Chunk(v.read(s, s.index.Jobs), 4) {
		if q.matchesOutcome(s.index.Outcomes[binary.LittleEndian.Uint16(pair[2:])]) {
			positions.Set(int(binary.LittleEndian.Uint16(pair)))
		}
	}
	return positions
}

// withSHA adds the positions of the builds whose SHA starts with prefix.
func (v *View) withSHA(s *segment, prefix string, positions fsm.Bitmap) fsm.Bitmap {
	var candidates []int
	short := []byte(prefix[:min(len(prefix), shaPrefix)])
	shas := v.read(s, s.index.SHAs)
	for at := 0; at < len(shas); at += shaPrefix {
		if shas[at] == short[0] && bytes.HasPrefix(shas[at:], short) {
			candidates = append(candidates, at/shaPrefix)
		}
	}
	for _, position := range candidates {
		if len(prefix) > shaPrefix {
			if b, ok := v.Build(s.entry(position)); !ok || !strings.HasPrefix(b.Commit.SHA, prefix) {
				continue
			}
		}
		positions.Set(position)
	}
	return positions
}

// withText returns the positions of the builds that match Query.Text, which must be in lower case.
func (v *View) withText(s *segment, text string) (positions fsm.Bitmap) {
	x := s.index
	if authors := x.authorsWith(text); authors != nil {
		for i := range x.rows {
			if authors.Has(int(x.rows[i].Author)) {
				positions.Set(i)
			}
		}
	}
	if strings.Trim(text, "0123456789abcdef") == "" {
		positions = v.withSHA(s, text, positions)
	}
	needle := []byte(text)
	if !mayContain(v.read(s, x.Grams), needle) {
		return positions
	}
	return withSubstring(v.read(s, x.Messages), needle, positions)
}

// withSubstring adds the positions of the messages that contain needle. A NUL follows each message.
func withSubstring(messages, needle []byte, positions fsm.Bitmap) fsm.Bitmap {
	position := 0
	anchor := rarestByte(messages, needle)
	for at := find(messages, needle, anchor); at >= 0; at = find(messages, needle, anchor) {
		position += bytes.Count(messages[:at], []byte{0})
		positions.Set(position)
		messages = messages[at+bytes.IndexByte(messages[at:], 0):]
	}
	return positions
}

// mayContain reports whether a message or term of a segment with these grams may contain needle.
func mayContain(grams fsm.Bitmap, needle []byte) bool {
	for rest := needle; len(rest) >= gramSize; rest = rest[1:] {
		if !grams.Has(gram(rest)) {
			return false
		}
	}
	return bytes.IndexByte(needle, 0) < 0
}

// rarestByte returns the index of the byte of needle that is least frequent at the start of text.
func rarestByte(text, needle []byte) (rarest int) {
	var counts [256]int
	for _, c := range text[:min(len(text), 2048)] {
		counts[c]++
	}
	for i, c := range needle {
		if counts[c] < counts[needle[rarest]] {
			rarest = i
		}
	}
	return rarest
}

// find is like bytes.Index, but scans for needle[anchor]. In prose, that is faster than scanning for the first byte.
func find(text, needle []byte, anchor int) int {
	for at := 0; at+len(needle) <= len(text); at++ {
		skipped := bytes.IndexByte(text[at+anchor:], needle[anchor])
		if skipped < 0 {
			break
		}
		if at += skipped; bytes.HasPrefix(text[at:], needle) {
			return at
		}
	}
	return -1
}
