package fsm

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// BuildID numbers builds across the cluster, starting at 1, in Raft log order.
type BuildID uint64

// NodeID is the identity that a node keeps in its data directory.
type NodeID string

// JobID identifies a job by its build and its position in that build. Seq 0 is the plan job.
type JobID struct {
	_     struct{} `cbor:",toarray"`
	Build BuildID
	Seq   uint32
}

// String returns the ID as users type it, such as "42.1".
func (id JobID) String() string {
	return strconv.FormatUint(uint64(id.Build), 10) + "." + strconv.FormatUint(uint64(id.Seq), 10)
}

// MarshalText encodes the ID in the form of String.
func (id JobID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText parses the output of MarshalText.
func (id *JobID) UnmarshalText(text []byte) error {
	parsed, err := ParseJobID(string(text))
	if err != nil {
		return err
	}
	*id = parsed
	return nil
}

// ParseJobID parses an ID such as "42.1".
func ParseJobID(text string) (JobID, error) {
	build, seq, found := strings.Cut(text, ".")
	b, errB := strconv.ParseUint(build, 10, 64)
	s, errS := strconv.ParseUint(seq, 10, 32)
	if !found || errB != nil || errS != nil || b == 0 {
		return JobID{}, fmt.Errorf("job id %q: want BUILD.JOB, such as 42.1", text)
	}
	return JobID{Build: BuildID(b), Seq: uint32(s)}, nil
}

// key returns the job's index key, which sorts by build and then by position.
func (id JobID) key() []byte {
	k := make([]byte, 12)
	binary.BigEndian.PutUint64(k, uint64(id.Build))
	binary.BigEndian.PutUint32(k[8:], id.Seq)
	return k
}

func (id BuildID) key() []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(id))
}

// placedKey returns a job's key in the index of placed jobs. It relies on UpsertNode rejecting node IDs that contain
// a NUL byte.
func placedKey(node NodeID, id JobID) []byte {
	return append(placedPrefix(node), id.key()...)
}

func placedPrefix(node NodeID) []byte {
	return append([]byte(node), 0)
}

// Token is the fence token of an attempt: the epoch and the index of the Raft log entry that placed it. The tokens
// of a job always increase, even after a snapshot is restored, so an external system can reject requests with an
// older token.
type Token struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64
	Index uint64
}

// String returns the token as steps see it in NARWHAL_FENCE_TOKEN. It has a fixed width, so tokens can be compared
// as strings.
func (t Token) String() string { return fmt.Sprintf("%08d-%020d", t.Epoch, t.Index) }

// MarshalText encodes the token in the form of String.
func (t Token) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText parses the output of MarshalText.
func (t *Token) UnmarshalText(text []byte) error {
	if _, err := fmt.Sscanf(string(text), "%d-%d", &t.Epoch, &t.Index); err != nil {
		return fmt.Errorf("fence token %q: %w", text, err)
	}
	return nil
}
