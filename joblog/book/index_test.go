package book

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/ansi"
)

// TestBook compares snapshots of a growing index with a sequential rendering of the same lines.
func TestBook(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 1))
		var idx Index
		var lines []Line
		var colour ansi.Colours
		check := func(snap *Index) {
			t.Helper()
			want := slices.Clone(lines)
			if snap.Lines() != len(want) || snap.Offset() != int64(7*len(want)) {
				t.Fatalf("seed %d: %d lines up to %d, want %d", seed, snap.Lines(), snap.Offset(), len(want))
			}
			from := random.IntN(len(want)) + 1
			to := min(len(want), from+random.IntN(1500))
			if got := slices.Collect(snap.Read(from, to)); !slices.Equal(got, want[from-1:to]) {
				t.Fatalf("seed %d: wrong lines for range %d to %d of %d (got %d lines)", seed, from, to, len(want), len(got))
			}
			next := 1
			for _, g := range snap.Groups() {
				if g.From != next || g.To < g.From {
					t.Fatalf("seed %d: line %d is followed by the wrong group %+v", seed, next-1, g)
				}
				next = g.To + 1
				for _, l := range want[g.From-1 : g.To] {
					if l.Step != g.Step && l.Step != joblog.Narwhal && g.Step != Mixed {
						t.Fatalf("seed %d: line %d is in %+v", seed, l.N, g)
					}
				}
			}
			if next != len(want)+1 || len(snap.Groups()) > maxGroups+1 {
				t.Fatalf("seed %d: %d groups end before line %d of %d", seed, len(snap.Groups()), next, len(want))
			}
		}
		linesPerStep := 1 + random.IntN(600) // lines before the step changes
		var before *Index
		n := 1 + random.IntN(4000)
		for i := range n {
			text := fmt.Sprint("Line ", i)
			switch random.IntN(50) {
			case 0:
				text = fmt.Sprintf("\x1b[3%dm%s", random.IntN(8), text)
			case 1:
				text += "\x1b[0m" + strings.Repeat("x", random.IntN(joblog.MaxLine/2))
			}
			step := i / linesPerStep % 3
			if random.IntN(100) == 0 {
				step = joblog.Narwhal
			}
			idx.Add(joblog.Line{Step: step, Text: text, Offset: int64(7 * (i + 1))})
			lines = append(lines, Line{i + 1, step, colour.Line(text)})
			if i == n/2 {
				before = idx.Snapshot()
			}
		}
		check(idx.Snapshot())
		lines = lines[:n/2+1]
		check(before) // the earlier snapshot must be unchanged
	}
}

func TestFind(t *testing.T) {
	var idx Index
	for i := range 3000 {
		idx.Add(joblog.Line{Text: fmt.Sprintf("\x1b[32mPart\x1b[0m %d.", i+1)})
	}
	if lines, total, _ := idx.Find(t.Context(), "pART 7", 5); !slices.Equal(lines, []int{7, 70, 71, 72, 73}) || total != 111 {
		t.Errorf("found %d of %d", lines, total)
	}
	if lines, total, _ := idx.Find(t.Context(), "[32m", 5); len(lines) > 0 || total != 0 {
		t.Errorf("an escape sequence matched in lines %d", lines)
	}
	if lines, total, _ := new(Index).Find(t.Context(), "x", 5); len(lines) > 0 || total != 0 {
		t.Errorf("an empty index matched lines %d", lines)
	}
}

// BenchmarkIndex measures building, searching and reading an index of 100,000 lines.
func BenchmarkIndex(b *testing.B) {
	var lines []joblog.Line
	for i := range 100_000 {
		lines = append(lines, joblog.Line{Text: fmt.Sprintf("src/part%d.c:%d: warning: variable v%d is set and not used", i%37, i*7919%1000, i*104729%65521)})
	}
	var log Index
	b.Run("add", func(b *testing.B) {
		for b.Loop() {
			log = Index{}
			for _, l := range lines {
				log.Add(l)
			}
		}
		b.ReportMetric(float64(log.Size())/1e6, "MB")
	})
	b.Run("find", func(b *testing.B) {
		for b.Loop() {
			_, _, _ = log.Find(b.Context(), "v65520 is", 10)
		}
	})
	b.Run("read", func(b *testing.B) {
		for b.Loop() {
			for range log.Read(70_000, 70_500) {
			}
		}
	})
}

// TestSizeMatchesMemoryUse matters because a node limits its cache of indexes by their Size.
func TestSizeMatchesMemoryUse(t *testing.T) {
	var idx Index
	for i := range 20 * leafLines {
		idx.Add(joblog.Line{Offset: int64(i + 1), Text: strings.Repeat("the same again ", 20)})
	}
	allocated := cap(idx.open.data)
	for _, l := range idx.leaves {
		allocated += cap(l.data)
	}
	if size := idx.Size(); allocated > size+size/4 {
		t.Errorf("the index uses %d bytes but reports %d", allocated, size)
	}
}
