package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"

	"github.com/hashicorp/raft"
)

// The store has no checksums, so each Raft log entry carries one in its Extensions. Without it, a bit flipped on
// disk would be applied on this node only. The leader computes the checksum, and it is replicated with the entry.
// Entries from versions without checksums are accepted; a follower adds the checksum when it stores them.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(l *raft.Log) []byte {
	head := make([]byte, 0, 17)
	head = binary.BigEndian.AppendUint64(head, l.Index)
	head = binary.BigEndian.AppendUint64(head, l.Term)
	head = append(head, byte(l.Type))
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, l.Data))
}

func verifyChecksum(l *raft.Log) error {
	if len(l.Extensions) > 0 && string(l.Extensions) != string(checksum(l)) {
		return fmt.Errorf("%w: Raft log entry %d has a wrong checksum", ErrDamaged, l.Index)
	}
	return nil
}

// StoreLogs implements raft.LogStore.
func (s *checkedStore) StoreLogs(logs []*raft.Log) error {
	for _, l := range logs {
		if err := verifyChecksum(l); err != nil {
			return fmt.Errorf("store replicated entry: %w", err)
		}
		l.Extensions = checksum(l)
	}
	defer s.stall.watch()()
	err := s.BoltStore.StoreLogs(logs)
	s.failing.Store(err != nil)
	if err == nil {
		err = s.reserve()
	}
	return err
}

// GetLog implements raft.LogStore.
func (s *checkedStore) GetLog(index uint64, l *raft.Log) error {
	err := s.BoltStore.GetLog(index, l)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return err // not wrapped: Raft compares it with ==
	case err != nil:
		return fmt.Errorf("%w: cannot read Raft log entry %d: %w", ErrDamaged, index, err)
	case l.Index != index:
		return fmt.Errorf("%w: Raft log entry %d has index %d", ErrDamaged, index, l.Index)
	}
	return verifyChecksum(l)
}

// checkEntries verifies the whole log before Raft applies any of it. snapshot is the last index in the newest
// snapshot. Corrupt entries up to that index are not needed and are deleted, as compaction would do eventually.
// Every later entry must be present and intact.
func checkEntries(store raft.LogStore, snapshot uint64, log *slog.Logger) error {
	first, err := store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := store.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	lastCorrupt := uint64(0)
	for i := first; i <= last; i++ {
		switch err := store.GetLog(i, new(raft.Log)); {
		case err == nil, i <= snapshot && errors.Is(err, raft.ErrLogNotFound):
		case i <= snapshot:
			lastCorrupt = i
		case errors.Is(err, raft.ErrLogNotFound):
			return fmt.Errorf("%w: Raft log entry %d is missing", ErrDamaged, i)
		default:
			return err
		}
	}
	if lastCorrupt == 0 {
		return nil
	}
	log.Warn("deleting corrupt Raft log entries that a snapshot covers", "from", first, "to", lastCorrupt)
	return store.DeleteRange(first, lastCorrupt)
}
