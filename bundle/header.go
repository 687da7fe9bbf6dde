package bundle

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// ErrNotBundle is returned when a file is not a git bundle.
var ErrNotBundle = errors.New("not a git bundle")

// Header is the part of a bundle that precedes the pack.
type Header struct {
	Hash  string            // sha1 or sha256
	Needs []string          // commits that the receiver must have
	Refs  map[string]string // the SHA of each ref
	Size  int64             // bytes before the pack
}

const (
	maxHeaderLine  = 4 << 10
	maxHeaderLines = 10_000
)

var oidPattern = lazyregexp.New(`^[0-9a-f]{40}([0-9a-f]{24})?$`)

// ReadHeader reads the header of a version 2 or 3 bundle, and returns it with a reader for the pack. It rejects
// filtered bundles, which omit objects.
func ReadHeader(r io.Reader) (Header, io.Reader, error) {
	in := bufio.NewReaderSize(r, maxHeaderLine)
	h := Header{Hash: "sha1", Refs: map[string]string{}}
	first, err := headerLine(in)
	if err != nil || first != "# v2 git bundle" && first != "# v3 git bundle" {
		return Header{}, nil, ErrNotBundle
	}
	h.Size = int64(len(first)) + 1
	for range maxHeaderLines {
		line, err := headerLine(in)
		if err != nil {
			return Header{}, nil, err
		}
		if h.Size += int64(len(line)) + 1; line == "" {
			return h, in, checkPackMagic(in)
		}
		if err := h.parseLine(line); err != nil {
			return Header{}, nil, err
		}
	}
	return Header{}, nil, fmt.Errorf("%w: header is too long", ErrNotBundle)
}

// encode returns the header as ReadHeader expects it.
func (h Header) encode() string {
	var text strings.Builder
	if h.Hash == "sha256" {
		text.WriteString("# v3 git bundle\n@object-format=sha256\n")
	} else {
		text.WriteString("# v2 git bundle\n")
	}
	for _, oid := range h.Needs {
		text.WriteString("-" + oid + "\n")
	}
	for _, name := range slices.Sorted(maps.Keys(h.Refs)) {
		text.WriteString(h.Refs[name] + " " + name + "\n")
	}
	return text.String() + "\n"
}

func headerLine(in *bufio.Reader) (string, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return "", fmt.Errorf("%w: header is truncated", ErrNotBundle)
	}
	return string(line[:len(line)-1]), nil
}

func checkPackMagic(in *bufio.Reader) error {
	if magic, err := in.Peek(4); err != nil || string(magic) != "PACK" {
		return fmt.Errorf("%w: no pack after the header", ErrNotBundle)
	}
	return nil
}

func (h *Header) parseLine(line string) error {
	switch {
	case line[0] == '@' && len(h.Refs)+len(h.Needs) > 0:
		return fmt.Errorf("%w: capability %q must come before the refs", ErrNotBundle, line)
	case line == "@object-format=sha1":
		return nil
	case line == "@object-format=sha256":
		h.Hash = "sha256"
		return nil
	case line[0] == '@':
		return fmt.Errorf("%w: unsupported capability %q", ErrNotBundle, line)
	}
	needed := line[0] == '-'
	oid, name, _ := strings.Cut(strings.TrimPrefix(line, "-"), " ")
	switch {
	case !oidPattern.MatchString(oid) || (len(oid) == 64) != (h.Hash == "sha256"):
		return fmt.Errorf("%w: malformed header line", ErrNotBundle)
	case needed:
		h.Needs = append(h.Needs, oid)
	case name == "":
		return fmt.Errorf("%w: ref without a name", ErrNotBundle)
	default:
		h.Refs[name] = oid
	}
	return nil
}
