package fsm

import (
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/pipeline"
)

// Raft log entries and snapshots use the core deterministic encoding of CBOR (RFC 8949), so equal states encode to
// equal bytes. Decoding is strict: an unknown field causes ErrUpgrade and is never dropped.

var (
	encMode = must(cbor.EncOptions{Sort: cbor.SortCoreDeterministic, Time: cbor.TimeRFC3339Nano}.EncMode())
	decMode = must(cbor.DecOptions{
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		MaxArrayElements:  1 << 24,
	}.DecMode())
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // the options above are constants
	}
	return v
}

// entryVersion must be raised when the entry format changes in a way that field numbers cannot express.
const entryVersion = 1

type entry struct {
	_        struct{} `cbor:",toarray"`
	Version  uint
	Commands []Command
}

// EncodeCommand encodes a command for JoinEntry. A proposer encodes each command once, to learn its size, and then
// joins a batch of them into one entry.
func EncodeCommand(c Command) ([]byte, error) {
	data, err := encMode.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return data, nil
}

// JoinEntry builds a Raft log entry from encoded commands.
func JoinEntry(commands [][]byte) ([]byte, error) {
	raw := make([]cbor.RawMessage, len(commands))
	for i := range commands {
		raw[i] = commands[i]
	}
	data, err := encMode.Marshal(rawEntry{Version: entryVersion, Commands: raw})
	if err != nil {
		return nil, fmt.Errorf("encode log entry: %w", err)
	}
	return data, nil
}

// rawEntry is entry with its commands still encoded.
type rawEntry struct {
	_        struct{} `cbor:",toarray"`
	Version  uint
	Commands []cbor.RawMessage
}

// DecodeEntry decodes an entry built by JoinEntry. It returns ErrUpgrade if a newer version wrote the entry.
func DecodeEntry(data []byte) ([]Command, error) {
	var e entry
	if err := decMode.Unmarshal(data, &e); err != nil {
		if isUnknownField(err) {
			return nil, fmt.Errorf("%w (%w)", ErrUpgrade, err)
		}
		return nil, fmt.Errorf("decode log entry: %w", err)
	}
	for i := range e.Commands {
		if r := e.Commands[i].RaiseVersion; r != nil && r.Version > StateVersion {
			return nil, fmt.Errorf("%w (state version %d, this node supports up to %d)", ErrUpgrade, r.Version, StateVersion)
		}
		if f := e.Commands[i].FinishAttempt; f != nil {
			if err := f.Outcome.unpack(); err != nil {
				return nil, err
			}
			internPlan(f.Outcome.Plan)
		}
	}
	if e.Version != entryVersion {
		return nil, fmt.Errorf("%w (entry version %d, this node reads %d)", ErrUpgrade, e.Version, entryVersion)
	}
	return e.Commands, nil
}

func isUnknownField(err error) bool {
	var unknown *cbor.UnknownFieldError
	return errors.As(err, &unknown)
}

// unpack decodes Packed into Plan. If the bytes are malformed it leaves Plan nil, and Apply rejects the command.
// Returning an error would let one node's bad data stop all nodes.
func (o *Outcome) unpack() error {
	if o.Packed == nil || o.Plan != nil {
		return nil
	}
	plan, err := pipeline.Unpack(o.Packed)
	switch {
	case isUnknownField(err):
		return fmt.Errorf("%w (%w)", ErrUpgrade, err)
	case err != nil:
		return nil
	}
	plan.Warnings, o.Warnings = o.Warnings, nil
	o.Plan, o.Packed = plan, nil
	return nil
}
