package book

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/joblog"
)

func TestPartialLineIsExtendedInPlace(t *testing.T) {
	for _, between := range []int{0, 2 * leafLines} {
		var idx Index
		idx.Add(joblog.Line{Text: "\x1b[32mtest ... ", Partial: true})
		for range between {
			idx.Add(joblog.Line{Step: 1, Text: "other"})
		}
		before := idx.Snapshot()
		idx.Add(joblog.Line{Text: "ok", Offset: 7})
		if got := slices.Collect(before.Read(1, 1))[0].HTML; got != `<span class="term-fg32">test ... </span>` ||
			before.Unfinished()[0] != 1 {
			t.Errorf("the earlier snapshot has %q, and unfinished lines %v", got, before.Unfinished())
		}
		found, _, _ := idx.Find(t.Context(), "test ... ok", 10)
		if !slices.Equal(found, []int{1}) || idx.Lines() != between+1 || idx.Offset() != 7 || len(idx.Unfinished()) != 0 {
			t.Errorf("found %v in %d lines, offset %d, unfinished %v", found, idx.Lines(), idx.Offset(), idx.Unfinished())
		}
	}
}

func TestCommandBelongsToItsStep(t *testing.T) {
	var idx Index
	idx.Add(joblog.Line{Step: joblog.Narwhal, Command: true, CommandStep: 1, Text: "$ a <b"})
	want := Line{N: 1, Step: 1, HTML: `<span class="command">$ a &lt;b</span>`}
	if got := slices.Collect(idx.Read(1, 1))[0]; got != want || idx.Last(1) != 1 {
		t.Errorf("got %+v, want %+v; the step's last line is %d", got, want, idx.Last(1))
	}
}
