package book

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog"
)

// indexOf indexes records of the form "STEP TEXT". STEP is a digit, or "-" for narwhal. Instead of the space, "+" marks
// a partial line and "$" an echoed command.
func indexOf(records ...string) *Index {
	var idx Index
	for _, r := range records {
		if len(r) < 2 {
			continue
		}
		l := joblog.Line{Step: int(r[0] % 4), Text: strings.ToValidUTF8(r[2:], "?"), Partial: r[1] == '+'}
		switch {
		case r[0] == '-':
			l.Step, l.Partial = joblog.Narwhal, false
		case r[1] == '$':
			l.Step, l.Command, l.CommandStep = joblog.Narwhal, true, l.Step
		}
		idx.Add(l)
	}
	return &idx
}

func TestOutlineGroups(t *testing.T) {
	for name, tt := range map[string]struct {
		records []string
		want    []outline.Group
	}{
		"ended": {
			[]string{"0 a", "0 ::group::A", "0$$ make", "- note", "0 ::endgroup::", "0 b", "0 ::endgroup::"},
			[]outline.Group{{From: 2, To: 5, Ended: true}},
		},
		"not nested": {
			[]string{"0 ::group::A", "0 ::error::x", "0 ::group::B", "0 b"},
			[]outline.Group{{From: 1, To: 2, Ended: true, HasError: true}, {From: 3, To: 4}},
		},
		"another step": {[]string{"0 ::group::A", "0 a", "1 ::endgroup::", "0 ::endgroup::"}, []outline.Group{{From: 1, To: 2}}},
		"in parts":     {[]string{"0+:", "0+:gro", "0 up::A", "0+x", "0 ::endgroup::"}, []outline.Group{{From: 1, To: 2}}},
		"interrupted":  {[]string{"0+::group::", "1 b", "0 A"}, nil},
		"not output":   {[]string{"0$::group::A", "- ::group::B"}, nil},
		"stopped": {
			[]string{"0 ::stop-commands::t", "0 ::group::A", "1 ::group::B", "0 ::t::", "0 ::group::C"},
			[]outline.Group{{From: 3, To: 3}, {From: 5, To: 5}},
		},
	} {
		if got := indexOf(tt.records...).Outline().Groups; !slices.Equal(got, tt.want) {
			t.Errorf("%s: groups %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestOutlineAnnotations(t *testing.T) {
	idx := indexOf("0 ::notice line=-1,col=x::n", "0+::error file=a.go,line=3,endLine=5,", "1 ::warning endLine=7::w")
	before := idx.Snapshot()
	for _, text := range []string{"col=2,title=<T>%0Ax::\x1b[31ma\x1b[0m%0D%0A\tb\u202e\x07", "::notice::n", "::debug::d"} {
		idx.Add(joblog.Line{Text: text})
	}
	want := []outline.Annotation{
		{Level: "error", Title: "<T>", Message: "a\n\tb", File: "a.go", Line: 3, EndLine: 5, Column: 2, LogLine: 2},
		{Level: "warning", Message: "w", Line: 7, LogLine: 3},
		{Level: "notice", Message: "n", LogLine: 1},
	}
	if got := idx.Outline().Annotations(); !slices.Equal(got, want) {
		t.Errorf("annotations = %+v\nwant %+v", got, want)
	}
	if got := before.Outline(); len(got.Annotations()) != 2 || got.IsCommand(2) {
		t.Errorf("the snapshot has changed: %+v", got)
	}
	lines := slices.Collect(idx.Read(1, 5))
	if want := "<span class=\"annotation error\">Error: a.go:3:2: &lt;T&gt;: a\n\tb</span>"; lines[1].HTML != want {
		t.Errorf("line 2 = %q, want %q", lines[1].HTML, want)
	}
	if lines[4].HTML != "::debug::d" {
		t.Errorf("an unknown command is shown as %q", lines[4].HTML)
	}
}

func TestOutlineLimits(t *testing.T) {
	var records []string
	for i := range 2 * outline.MaxGroups {
		records = append(records, "0 ::group::g", fmt.Sprintf("0 ::warning::%d%s", i, strings.Repeat("é", 10_000)))
	}
	o := indexOf(append(records, "0 ::error::"+strings.Repeat("a%0A", 1000))...).Outline()
	got := o.Annotations()
	if len(o.Groups) != outline.MaxGroups || len(got) != outline.MaxAnnotations+1 || len(got)+o.Omitted != 2*outline.MaxGroups+1 {
		t.Fatalf("%d groups, %d annotations, %d omitted", len(o.Groups), len(got), o.Omitted)
	}
	if lines, size := strings.Count(got[0].Message, "\n"), len(got[1].Message); lines != 50 || size > 4096+len("…") {
		t.Errorf("the error has %d line feeds, and the warning %d bytes", lines, size)
	}
}

var commandHTML = regexp.MustCompile(`^<span class="(group|endgroup|annotation (error|warning|notice))">[^<>"\x00-\x08\x0b-\x1f]*</span>$`)

func FuzzOutline(f *testing.F) {
	f.Add("0 ::group::<b>\n0+::error file=\"a\",line=1::%0D\x1b[1m\n1 ::group::B\n0 x\n- y\n1 ::endgroup::\n0 ::stop-commands::t")
	f.Fuzz(func(t *testing.T, log string) {
		idx := indexOf(strings.Split(log, "\n")...)
		last := 0
		for _, g := range idx.Outline().Groups {
			inOneSection := slices.ContainsFunc(idx.Groups(), func(s Group) bool { return s.From <= g.From && g.To <= s.To })
			if g.From <= last || g.To < g.From || !inOneSection || !idx.Outline().IsCommand(g.From) {
				t.Fatalf("group %+v follows line %d", g, last)
			}
			last = g.To
		}
		for l := range idx.Read(1, idx.Lines()) {
			if idx.Outline().IsCommand(l.N) && !commandHTML.MatchString(l.HTML) {
				t.Errorf("line %d = %q", l.N, l.HTML)
			}
		}
	})
}

// BenchmarkOutline indexes 100,000 lines.
func BenchmarkOutline(b *testing.B) {
	for name, line := range map[string]string{
		"plain":       "0 ok  \texample.com/shop/internal/cart\t0.012s\tcoverage: 81.0% of statements",
		"annotations": "0 ::warning file=internal/cart/total.go,line=12,col=9::the result is never used",
		"groups":      "0 ::group::example.com/shop/internal/cart",
	} {
		records := slices.Repeat([]string{line}, 100_000)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				indexOf(records...)
			}
		})
	}
}
