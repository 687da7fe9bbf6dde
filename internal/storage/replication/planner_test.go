package replication

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func nodes(text string) (ids []fsm.NodeID) {
	for id := range strings.FieldsSeq(text) {
		ids = append(ids, fsm.NodeID(id))
	}
	return ids
}

func testPlanner() *Planner {
	return &Planner{Alive: nodes("a b c"), MayReturn: func(id fsm.NodeID) bool { return id == "away" }}
}

func TestLevel(t *testing.T) {
	for holders, want := range map[string]Level{
		"": Lost, "gone": Lost, "gone away": Unreachable, "a away": Single, "a gone": Single, "a b": Safe, "bucket:1": Safe,
	} {
		if got := testPlanner().Level(nodes(holders)); got != want {
			t.Errorf("Level(%s) = %d, want %d", holders, got, want)
		}
	}
}

func TestNextForLocatedFiles(t *testing.T) {
	for _, tt := range []struct {
		name, recorded, found string
		level                 Level
		from                  fsm.NodeID // empty for no copy
	}{
		{"a holder is lost", "a gone", "a", Single, "a"},
		{"a holder may return", "a away", "a", Single, ""},
		{"repaired since", "a gone", "a c", Safe, ""},
		{"only the unrecorded copy remains", "gone gone2", "c", Single, "c"},
		{"a recorded holder fetches it itself", "a gone", "c", Safe, ""},
		{"evicted everywhere", "a gone", "", Lost, ""},
		{"nothing is recorded", "", "b", Single, "b"},
	} {
		p := testPlanner()
		f := p.Located(File{Ref: fsm.BlobRef{Kind: fsm.BlobLog}, Blob: fsm.Blob{Holders: nodes(tt.recorded)}}, nodes(tt.found), nil)
		task, ok := p.Next(f)
		if !ok {
			task.From = ""
		}
		if level := p.Level(f.Holders); level != tt.level || task.From != tt.from || slices.Contains(f.Holders, task.To) {
			t.Errorf("%s: level %d, copy from %q to %q; want level %d and a copy from %q",
				tt.name, level, task.From, task.To, tt.level, tt.from)
		}
	}
}

func TestOnlySomeKindsGoToTheBucket(t *testing.T) {
	for kind, want := range map[fsm.BlobKind]bool{
		fsm.BlobLog: true, fsm.BlobArchive: true, fsm.BlobCache: true, fsm.BlobCheckpoint: true,
		fsm.BlobBundle: false, Segment: false,
	} {
		p := testPlanner()
		p.Bucket, p.Uploaders = "bucket:1", p.Alive
		task, ok := p.Next(File{Ref: fsm.BlobRef{Kind: kind}, Blob: fsm.Blob{Holders: nodes("a")}})
		if !ok || task.To.IsBucket() != want {
			t.Errorf("a %s is copied to %q", kind, task.To)
		}
	}
}
