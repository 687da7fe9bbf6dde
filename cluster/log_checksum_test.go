package cluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

func entryOf(index uint64, text string) *raft.Log {
	return &raft.Log{Index: index, Term: 3, Type: raft.LogCommand, Data: []byte(text)}
}

func openTestStore(t *testing.T, dir string) *raftLogStore {
	t.Helper()
	s, err := openLogStore(dir, testLog(t))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestBitFlipsAreDetected flips each stored bit of an entry. GetLog must return the original entry or an error.
func TestBitFlipsAreDetected(t *testing.T) {
	dir := t.TempDir()
	s := openTestStore(t, dir)
	defer func() { _ = s.bolt.Close() }()
	if err := s.bolt.StoreLog(entryOf(1, "ship it")); err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(filepath.Join(dir, storeFile), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	original, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	from, to := bytes.Index(original, []byte("AppendedAt")), bytes.Index(original, []byte("Type"))+len("Type")+1
	if from < 0 || to < from || bytes.Count(original, []byte("ship it")) != 1 {
		t.Fatalf("cannot locate the entry in the file: offsets %d to %d", from, to)
	}
	detected := 0
	for offset := int64(from); offset < int64(to); offset++ {
		for bit := range 8 {
			// The store memory-maps the file, so it sees this write.
			if _, err := file.WriteAt([]byte{original[offset] ^ 1<<bit}, offset); err != nil {
				t.Fatal(err)
			}
			var l raft.Log
			switch err := s.bolt.GetLog(1, &l); {
			case errors.Is(err, ErrDamaged):
				detected++
			case err != nil || l.Index != 1 || l.Term != 3 || l.Type != raft.LogCommand || string(l.Data) != "ship it":
				t.Errorf("bit %d of byte %d: read %+v, %v", bit, offset-int64(from), l, err)
			}
		}
		if _, err := file.WriteAt(original[offset:offset+1], offset); err != nil {
			t.Fatal(err)
		}
	}
	if detected < 8*len("ship it") {
		t.Errorf("only %d of %d bit flips were detected", detected, 8*(to-from))
	}
}

// TestDamagedEntries checks that a corrupt or missing entry is an error unless the newest snapshot covers it.
func TestDamagedEntries(t *testing.T) {
	for _, c := range []struct {
		name        string
		snapshot    uint64
		damage      func(*testing.T, *raftLogStore)
		first, last uint64 // zero if ErrDamaged is expected
	}{
		{"intact", 0, func(*testing.T, *raftLogStore) {}, 1, 5},
		{"corrupt entry", 0, corruptEntry(3), 0, 0},
		{"corrupt last entry", 0, corruptEntry(5), 0, 0},
		{"corrupt entry covered by snapshot", 4, corruptEntry(3), 4, 5},
		{"corrupt entry after snapshot", 2, corruptEntry(3), 0, 0},
		{"missing entry", 0, deleteEntry(3), 0, 0},
		{"missing entry covered by snapshot", 4, deleteEntry(3), 1, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := openTestStore(t, t.TempDir())
			defer func() { _ = s.bolt.Close() }()
			for i := range uint64(5) {
				if err := s.bolt.StoreLog(entryOf(i+1, "ship it")); err != nil {
					t.Fatal(err)
				}
			}
			c.damage(t, s)
			err := checkEntries(s.bolt, c.snapshot, testLog(t))
			if c.last == 0 {
				if !errors.Is(err, ErrDamaged) {
					t.Errorf("checkEntries = %v, want ErrDamaged", err)
				}
				return
			}
			first, _ := s.bolt.FirstIndex()
			last, _ := s.bolt.LastIndex()
			if err != nil || first != c.first || last != c.last {
				t.Errorf("entries %d to %d, %v; want %d to %d", first, last, err, c.first, c.last)
			}
		})
	}
}

// corruptEntry changes an entry's data but keeps its old checksum.
func corruptEntry(index uint64) func(*testing.T, *raftLogStore) {
	return func(t *testing.T, s *raftLogStore) {
		l := entryOf(index, "ship it")
		l.Extensions = checksum(l)
		l.Data = []byte("ship at")
		if err := s.bolt.BoltStore.StoreLog(l); err != nil {
			t.Fatal(err)
		}
	}
}

func deleteEntry(index uint64) func(*testing.T, *raftLogStore) {
	return func(t *testing.T, s *raftLogStore) {
		if err := s.bolt.DeleteRange(index, index); err != nil {
			t.Fatal(err)
		}
	}
}

// TestEntriesWithoutChecksum checks that entries from versions without checksums are readable, and that an entry
// corrupted in transit is rejected.
func TestEntriesWithoutChecksum(t *testing.T) {
	dir := t.TempDir()
	old, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, storeFile), MsgpackUseNewTimeFormat: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(old.StoreLog(entryOf(1, "old")), old.Close()); err != nil {
		t.Fatal(err)
	}
	s := openTestStore(t, dir)
	defer func() { _ = s.bolt.Close() }()
	var l raft.Log
	if err := s.bolt.GetLog(1, &l); err != nil || string(l.Data) != "old" {
		t.Errorf("read %q, %v", l.Data, err)
	}
	sent := entryOf(2, "new")
	sent.Extensions = checksum(sent)
	sent.Data = []byte("now")
	if err := s.bolt.StoreLog(sent); !errors.Is(err, ErrDamaged) {
		t.Errorf("storing an entry corrupted in transit = %v, want ErrDamaged", err)
	}
}
