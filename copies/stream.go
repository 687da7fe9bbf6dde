package copies

// A message with much log data is a stream: a sequence of chunks in CBOR, each with its Data compressed as a MinLZ
// block. The receiver writes one chunk while the sender compresses the next, and neither holds the encoded message.
// MinLZ is several times as fast as zstd, so it costs little even on a fast network.

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/minio/minlz"
)

// streamType is the Content-Type of a stream. Older releases reject a stream with status 400, and store none of it.
const streamType = "application/vnd.narwhal.log-chunks"

// minStreamData is the amount of log data, in bytes, from which a message is sent as a stream.
const minStreamData = 32 << 10

func dataSize(chunks []Chunk) (n int) {
	for _, chunk := range chunks {
		n += len(chunk.Data)
	}
	return n
}

// streamEncoder encodes each chunk when it is read.
type streamEncoder struct {
	chunks  []Chunk
	block   []byte
	encoded bytes.Buffer
}

// Read implements io.Reader.
func (e *streamEncoder) Read(p []byte) (int, error) {
	if e.encoded.Len() == 0 && len(e.chunks) > 0 {
		chunk := e.chunks[0]
		e.chunks = e.chunks[1:]

		block, err := minlz.Encode(e.block[:cap(e.block)], chunk.Data, minlz.LevelFastest)
		if err != nil {
			return 0, fmt.Errorf("compress log chunk: %w", err)
		}

		e.block, chunk.Data = block, block
		if err := encoding.NewEncoder(&e.encoded).Encode(chunk); err != nil {
			return 0, fmt.Errorf("encode log chunk: %w", err)
		}
	}
	return e.encoded.Read(p)
}

// errInvalidMessage marks the errors of a message that cannot be decoded.
var errInvalidMessage = errors.New("invalid log replication message")

// readStream calls handle for each chunk of a stream. The chunk's Data is valid until handle returns.
func readStream(r io.Reader, handle func(Chunk) error) error {
	decoder := decoding.NewDecoder(io.LimitReader(r, maxMessage))
	data := make([]byte, maxData)
	for {
		var chunk Chunk
		err := decoder.Decode(&chunk)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			chunk.Data, err = decompress(data, chunk.Data)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", errInvalidMessage, err)
		}

		if err := handle(chunk); err != nil {
			return err
		}
	}
}

// decompress decodes a block into buffer. It rejects a block that does not fit.
func decompress(buffer, block []byte) ([]byte, error) {
	size, err := minlz.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if size > len(buffer) {
		return nil, fmt.Errorf("a chunk has %d bytes; the limit is %d", size, len(buffer))
	}
	return minlz.Decode(buffer, block)
}
