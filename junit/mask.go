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

func (h *maskedText) add(piece []byte) {
	if !h.started {
		piece = bytes.TrimLeft(piece, "\r\n")
		h.started = len(piece) > 0
	}
	for len(piece) > 0 && !h.full {
		n := min(len(piece), h.limit)
		h.out = h.stream.Append(h.out, piece[:n])
		piece = piece[n:]
		h.full = len(h.out) >= h.limit
	}
}

// text finishes masking and returns the result.
func (h *maskedText) text() string {
	if !h.full {
		h.out = h.stream.Close(h.out)
	}
	return strings.ToValidUTF8(strings.TrimRight(string(h.out), " \t\r\n"), "")
}
