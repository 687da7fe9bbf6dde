package fsm

// `narwhal snapshot save` decodes the state that it downloads, and fails on any field that it does not know. A CLI that
// is older than the state therefore gets an envelope: a small snapshot in the format of b1312b20, which holds the real
// one as the digest of its only API token. The envelope repeats what that CLI checks: the history's segments and the
// encrypted values.
//
// The `snapshot restore` of b1312b20 and 211aa235 must not create an empty cluster from an envelope, and checks no version
// that `save` does not. The envelope therefore has a timeline without records. Only their restore reads it, in LastTerm,
// and panics before it opens the data directory.
//
// Released programs read the types in this file. Never add a field to them.

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// envelopeFormat is the snapshot version of b1312b20.
const envelopeFormat = 11

type envelopeHeader struct {
	Version      uint      `json:"version"`
	StateVersion uint      `json:"state_version"`
	Index        uint64    `json:"index"`
	Now          time.Time `json:"now"`
	Manifest     struct {
		Segments []envelopeSegment `json:"segments"`
	} `json:"manifest"`

	Secrets   int `json:"secrets"`
	Timelines int `json:"timelines"`
	Tokens    int `json:"grants"`
}

type envelopeSegment struct {
	Digest  string  `json:"digest"`
	Size    int64   `json:"size"`
	Builds  int     `json:"builds"`
	First   BuildID `json:"first"`
	Last    BuildID `json:"last"`
	Deleted Bitmap  `json:"deleted"`
	Lost    bool    `json:"lost"`
}

// envelopeItem has the fields of one Secret or APIToken.
type envelopeItem struct {
	Repo   string `json:"repo,omitempty"`
	Name   string `json:"name,omitempty"`
	Sealed []byte `json:"sealed,omitempty"`
	Digest []byte `json:"digest,omitempty"`
}

// SnapshotFor returns the snapshot for a backup by a program that supports the given state version. If the state is
// newer, that program can check and store the snapshot, but sees no builds or repositories in it. Restore returns the
// whole state in either case.
func (s *State) SnapshotFor(version uint) io.WriterTo {
	if s.version <= max(version, stateversion.Outcomes) { // a node of 211aa235 cannot open an envelope
		return s
	}
	return envelope{s}
}

type envelope struct{ state *State }

func (e envelope) WriteTo(w io.Writer) (int64, error) {
	s := e.state
	var content bytes.Buffer
	if _, err := s.WriteTo(&content); err != nil {
		return 0, err
	}

	var items []*envelopeItem
	for v := range s.SealedValues() {
		items = append(items, &envelopeItem{Repo: v.Repo, Name: v.SealedFor, Sealed: v.Sealed})
	}
	header := envelopeHeader{
		Version: envelopeFormat, StateVersion: s.version, Index: s.index, Now: s.now,
		Secrets: len(items), Timelines: 1, Tokens: 1,
	}
	for _, g := range s.Manifest().Segments {
		segment := envelopeSegment{g.Digest, g.Size, g.Builds, g.First, g.Last, g.Deleted, g.Lost}
		header.Manifest.Segments = append(header.Manifest.Segments, segment)
	}
	items = append(items, nil, &envelopeItem{Digest: content.Bytes()}) // nil is the empty timeline

	out := &countingWriter{w: w}
	enc := encMode.NewEncoder(out)
	err := enc.Encode(header)
	for _, item := range items {
		if err == nil {
			err = enc.Encode(item)
		}
	}
	return out.n, err
}

// opensAsEnvelope reports whether the header starts an envelope whose content this program can read. One with a newer
// state is read as an ordinary snapshot, as earlier releases do; its State.Version exceeds StateVersion.
func (h *snapshotHeader) opensAsEnvelope() bool {
	isEnvelope := h.Version == envelopeFormat && h.StateVersion >= stateversion.SafeDefaults
	return isEnvelope && h.StateVersion <= StateVersion
}

// openEnvelope reads the items that follow the header of an envelope, and returns the state in it.
func openEnvelope(dec *cbor.Decoder, h *snapshotHeader) (*State, error) {
	for range h.Secrets + h.Timelines {
		if err := dec.Skip(); err != nil {
			return nil, fmt.Errorf("read snapshot envelope: %w", err)
		}
	}

	var content APIToken
	if err := dec.Decode(&content); err != nil {
		return nil, fmt.Errorf("read snapshot envelope: %w", err)
	}
	return Restore(bytes.NewReader(content.Digest))
}
