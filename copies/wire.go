package copies

import (
	"errors"
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/fsm"
)

// Chunk is one update about one log. Over a log's lifetime, chunks carry new data (Data), then a request to
// sync (see syncOffset), then the sealed log (Seal), then the notice that the seal is registered (Known).
type Chunk struct {
	_      struct{}       `cbor:",toarray"`
	Ref    fsm.AttemptRef // the attempt
	Offset int64          // byte offset of Data in the log
	Data   []byte
	Seal   *Seal
	Known  bool // delete the replica: the seal is registered, or the log is about to be sent again
}

// syncOffset is the Offset of a chunk that asks the receiver to check its replica against the checksum in Data, and to
// sync it. Older releases ignore data at a negative offset, and only report the replica's size.
const syncOffset = -1

// sizeMismatch is the size in the response to such a chunk if the replica does not have the checksum.
const sizeMismatch = -1

// Seal is a complete, compressed log.
type Seal struct {
	_      struct{} `cbor:",toarray"`
	Log    fsm.Blob // held by the sender
	Bytes  int64    // uncompressed size
	Packed []byte   // the blob's contents; nil if they were sent separately
}

// Response reports the receiver's replica sizes, in the order of the chunks.
type Response struct {
	_     struct{} `cbor:",toarray"`
	Sizes []int64  // bytes
}

// FetchRequest asks a node for its replica of a log that the requesting node wrote.
type FetchRequest struct {
	_    struct{} `cbor:",toarray"`
	Ref  fsm.AttemptRef
	From int64 // byte offset to start at
}

// Message size limits, in bytes.
const (
	maxData    = 256 << 10 // Chunk.Data
	maxPacked  = 1 << 20   // a sealed log sent inside a chunk
	maxBatch   = 4 << 20   // all data in one message
	maxMessage = 2 * maxBatch
	maxChunks  = 4096
)

var encoding, decoding = cborModes()

func cborModes() (cbor.EncMode, cbor.DecMode) {
	enc, encErr := cbor.EncOptions{}.EncMode()
	dec, decErr := cbor.DecOptions{ExtraReturnErrors: cbor.ExtraDecErrorUnknownField, MaxArrayElements: 1 << 20}.DecMode()
	if err := errors.Join(encErr, decErr); err != nil {
		panic(err) // the options are constants
	}
	return enc, dec
}

func readMessage(r io.Reader, v any) error {
	data, err := io.ReadAll(io.LimitReader(r, maxMessage+1))
	if err != nil {
		return fmt.Errorf("read log replication message: %w", err)
	}
	if len(data) > maxMessage {
		return fmt.Errorf("read log replication message: larger than %d bytes", maxMessage)
	}
	if err := decoding.Unmarshal(data, v); err != nil {
		return fmt.Errorf("read log replication message: %w", err)
	}
	return nil
}
