package junit

import (
	"bytes"
	"strings"

	"github.com/codepr/narwhal/joblog/mask"
)

// maskSecrets masks the secrets in a complete text. Call it before truncating the text or changing its line endings,
// because a partial or altered secret is no longer recognized.
func maskSecrets(secrets *mask.Set, text string) string {
	return strings.ToValidUTF8(secrets.String(text), "\ufffd")
}

// maskedText collects the start of a text that arrives in chunks, and masks its secrets. If the text exceeds limit,
// trailing bytes that could be the start of a secret are dropped.
type maskedText struct {
	stream  *mask.Stream
	limit   int // in bytes; out may be slightly longer
	out     []byte
	started bool
	full    bool
}

func (mt *maskedText) add(chunk []byte) {
	if !mt.started {
		chunk = bytes.TrimLeft(chunk, "\r\n")
		mt.started = len(chunk) > 0
	}
	for len(chunk) > 0 && !mt.full {
		n := min(len(chunk), mt.limit)
		mt.out = mt.stream.Append(mt.out, chunk[:n])
		chunk = chunk[n:]
		mt.full = len(mt.out) >= mt.limit
	}
}

// text finishes masking and returns the result.
func (mt *maskedText) text() string {
	if !mt.full {
		mt.out = mt.stream.Close(mt.out)
	}
	return strings.ToValidUTF8(strings.TrimRight(string(mt.out), " \t\r\n"), "")
}
