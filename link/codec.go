package link

import (
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// MaxMessage is the maximum size of a message, in bytes. Senders that fill messages from a queue must stay well
// below it. It is large because a job's Work, including its scripts, must fit in one message, and a 1 MiB pipeline
// file can be a single job.
const MaxMessage = 32 << 20

// codec encodes messages as CBOR. It uses their JSON tags, so each field name is declared only once.
type codec struct {
	enc cbor.EncMode
	dec cbor.DecMode
}

func newCodec() (codec, error) {
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		return codec{}, fmt.Errorf("set up cbor: %w", err)
	}
	// Peers have a cluster certificate, but a faulty peer must not be able to crash this node, so nesting and
	// element counts are limited.
	dec, err := cbor.DecOptions{
		MaxNestedLevels:  32,
		MaxArrayElements: 1 << 17,
		MaxMapPairs:      1 << 17,
	}.DecMode()
	if err != nil {
		return codec{}, fmt.Errorf("set up cbor: %w", err)
	}
	return codec{enc: enc, dec: dec}, nil
}

// Name returns the gRPC content subtype.
func (codec) Name() string { return "cbor" }

// Marshal encodes a message.
func (c codec) Marshal(v any) ([]byte, error) { return c.enc.Marshal(v) }

// Unmarshal decodes a message.
func (c codec) Unmarshal(data []byte, v any) error { return c.dec.Unmarshal(data, v) }

// Transport-level health checks, independent of the lease. A peer that disappears without closing the connection is
// detected after keepaliveTime + keepaliveTimeout.
const (
	keepaliveTime    = 10 * time.Second
	keepaliveTimeout = 5 * time.Second
	handshakeTimeout = 5 * time.Second
)
