package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestCorruptRaftLog corrupts a node's Raft log as a failing disk would, and starts the node. It must report the
// damage and what to do, leave the file unchanged, and exit with a status after which systemd does not restart it.
func TestCorruptRaftLog(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	n := follower(t, tc)
	must(t, n.Kill())
	path := filepath.Join(n.Dir, "raft", "raft.db")
	original, err := os.ReadFile(path)
	must(t, err)
	page := 4096
	zeroed := func(from, to int) []byte {
		data := append([]byte{}, original...)
		clear(data[from:to])
		return data
	}
	for name, data := range map[string][]byte{
		"zeroed pages":              zeroed(2*page, 6*page),
		"nothing":                   nil,
		"truncated within a page":   original[:page+100],
		"truncated after two pages": original[:2*page],
		"truncated in the middle":   original[:len(original)/2/page*page],
		"text":                      []byte(strings.Repeat("not a log\n", 2000)),
	} {
		t.Run(name, func(t *testing.T) {
			must(t, os.WriteFile(path, data, 0o600))
			must(t, n.Launch())
			wantExit(t, n, 78, "damaged")
			if got, err := os.ReadFile(path); err != nil || string(got) != string(data) {
				t.Errorf("the file was changed, %v", err)
			}
		})
	}
	t.Run("flipped bit in an entry", func(t *testing.T) {
		id := []byte(n.ID) // appears in the entry that registers the node
		flipped := bytes.ReplaceAll(original, id, append([]byte{id[0] ^ 1}, id[1:]...))
		if bytes.Equal(flipped, original) {
			t.Fatal("the Raft log does not contain the node's ID")
		}
		must(t, os.WriteFile(path, flipped, 0o600))
		for range 2 { // the first start must not hide the damage
			must(t, n.Launch())
			wantExit(t, n, 78, "has a wrong checksum; move the data directory away and join again")
		}
	})
	must(t, os.WriteFile(path, original, 0o600))
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
}

// TestUndecodableRaftEntry appends an entry that no version can decode to the Raft log. The node must say what to
// do, and exit with a status after which systemd does not restart it.
func TestUndecodableRaftEntry(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 1})
	n := tc.Nodes[0]
	must(t, n.Kill())
	store, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(n.Dir, "raft", "raft.db"), MsgpackUseNewTimeFormat: true})
	must(t, err)
	last, err := store.LastIndex()
	must(t, err)
	var entry raft.Log
	must(t, store.GetLog(last, &entry))
	entry = raft.Log{Index: last + 1, Term: entry.Term, Type: raft.LogCommand, Data: []byte("no commands")}
	must(t, store.StoreLog(&entry))
	must(t, store.Close())
	must(t, n.Launch())
	wantExit(t, n, 78, "run the newest version")
}
