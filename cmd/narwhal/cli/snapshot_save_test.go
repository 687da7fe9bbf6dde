//go:build linux

package cli

import (
	"bytes"
	"os"
	"testing"

	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/snapshot"
)

func TestSnapshotReportsLostBuilds(t *testing.T) {
	data, err := os.ReadFile("../../../fsm/testdata/v8.snapshot") // its only segment is lost
	if err != nil {
		t.Fatal(err)
	}
	v, err := inspectSnapshot(snapshot.Header{}, bytes.NewReader(data))
	if err != nil || v.LostBuilds != 1 || v.missing() == "" {
		t.Errorf("inspected %+v, %v; want one lost build", v, err)
	}
}

func TestAcceptLostBuilds(t *testing.T) {
	for _, c := range []struct {
		lost, unreachableFiles int
		complete               bool
	}{{255, 0, true}, {256, 0, true}, {257, 0, false}, {256, 1, false}} {
		v := snapshotView{LostBuilds: c.lost, Files: &storage.BackupSummary{Unreachable: c.unreachableFiles}}
		if missing := (saveOptions{acceptLost: 256}).missing(v); (missing == "") != c.complete {
			t.Errorf("%+v: missing %q", c, missing)
		}
	}
}
