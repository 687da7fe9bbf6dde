package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

func TestPlanHandoff(t *testing.T) {
	const size = 1 << 20
	files := []blob.Info{{Digest: "new", Size: size}, {Digest: "old", Size: size}}
	type nodes = map[fsm.NodeID]inventory
	both := inventory{Digests: []string{"new", "old"}}
	for name, c := range map[string]struct {
		staying nodes
		tried   map[replication.Replica]error
		copies  int
		want    []string
	}{
		"no node":                {nil, nil, 1, []string{"new stranded", "old stranded"}},
		"room for all":           {nodes{"a": {Room: 2 * size}}, nil, 1, []string{"new to a", "old to a"}},
		"room for the first":     {nodes{"a": {Room: size}}, nil, 1, []string{"new to a", "old stranded"}},
		"already copied":         {nodes{"a": both, "b": {Room: size}}, nil, 1, nil},
		"second copy if it fits": {nodes{"a": both, "b": {Room: size}}, nil, 2, []string{"new to b"}},
		"failed transfer": {
			nodes{"a": {Room: 2 * size}}, map[replication.Replica]error{fileOf(fsm.BlobLog, files[0]).On("a"): errors.New("disk error")}, 1,
			[]string{"old to a", "new stranded"},
		},
	} {
		plan := planHandoff(fsm.BlobLog, files, c.staying, c.tried, c.copies)
		var got []string
		for _, tr := range plan.transfers {
			got = append(got, fmt.Sprintf("%s to %s", tr.Digest, tr.Node))
		}
		for _, f := range plan.stranded {
			got = append(got, f.Digest+" stranded")
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMovedHolders(t *testing.T) {
	type ids = []fsm.NodeID
	for _, c := range []struct{ recorded, confirmed, want ids }{
		{ids{"from"}, ids{"a"}, ids{"a"}},
		{ids{"from", "c"}, ids{"a", "b", "c"}, ids{"c", "a"}},
		{ids{"from", "down"}, ids{"a", "b", "c"}, ids{"down", "a", "b"}},
		{ids{"from", "bucket:1"}, ids{"bucket:1"}, ids{"bucket:1"}},
		{ids{"a", "b"}, ids{"a", "b", "c"}, ids{"a", "b"}},
	} {
		if got := replication.AfterMove(c.recorded, "from", c.confirmed); !slices.Equal(got, c.want) {
			t.Errorf("replication.AfterMove(%v, %v) = %v, want %v", c.recorded, c.confirmed, got, c.want)
		}
	}
}
