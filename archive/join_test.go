package archive_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/archive"
)

// writeOneFile returns the output of Write for one file.
func writeOneFile(t *testing.T, name, content string) []byte {
	t.Helper()
	var out bytes.Buffer
	err := archive.Write(&out, archive.Limits{}, func(add func(archive.Entry, io.Reader) error) error {
		return add(archive.Entry{Path: name, Size: int64(len(content)), Mode: 0o644}, strings.NewReader(content))
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func join(t *testing.T, limits archive.Limits, archives ...[]byte) (joined []byte, parts [][]byte, err error) {
	t.Helper()
	var readers []*io.SectionReader
	for _, data := range archives {
		readers = append(readers, io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))))
	}

	var out bytes.Buffer
	lengths, err := archive.Join(t.Context(), &out, readers, limits, func(int, archive.Entry) error { return nil })
	joined = out.Bytes()
	for _, length := range lengths {
		parts = append(parts, out.Next(int(length)))
	}
	return joined, parts, err
}

func wantFiles(t *testing.T, r io.Reader, want ...string) {
	t.Helper()
	sum, err := archive.List(t.Context(), r, archive.Limits{})
	if got := fileNames(sum); err != nil || !slices.Equal(got, want) {
		t.Errorf("the archive has %q, with the error %v; want %q", got, err, want)
	}
}

func TestJoinedPartsAreReadTogetherAndAlone(t *testing.T) {
	written := writeOneFile(t, "a", "text")
	packed, _ := pack(t, archive.PackOptions{
		Root: tree(t, t.TempDir(), map[string]string{"b": "more"}), Paths: []string{"b"},
	})
	var empty bytes.Buffer
	if err := archive.Write(&empty, archive.Limits{}, func(func(archive.Entry, io.Reader) error) error { return nil }); err != nil {
		t.Fatal(err)
	}

	joined, parts, err := join(t, archive.Limits{}, written, packed, empty.Bytes(), writeOneFile(t, "c", ""))
	if err != nil {
		t.Fatal(err)
	}

	wantFiles(t, bytes.NewReader(joined), "a", "b", "c")
	for i, want := range [][]string{{"a"}, {"b"}, nil, {"c"}} {
		wantFiles(t, archive.Part(bytes.NewReader(parts[i])), want...)
	}
	wantFiles(t, archive.Part(bytes.NewReader(slices.Concat(parts[3], parts[0]))), "a", "c")

	if alone, _ := io.ReadAll(archive.Part(bytes.NewReader(parts[0]))); !bytes.HasSuffix(alone, written) {
		t.Error("the output of Write was compressed again")
	}
}

func TestJoinedZerosAreNoDecompressionBomb(t *testing.T) {
	zeros := strings.Repeat("\x00", 40<<20)
	joined, _, err := join(t, archive.Limits{}, writeOneFile(t, "a", zeros), writeOneFile(t, "b", zeros))
	if err != nil {
		t.Fatal(err)
	}
	wantFiles(t, bytes.NewReader(joined), "a", "b")
}

func TestJoinLimitsTheTotal(t *testing.T) {
	_, _, err := join(t, archive.Limits{Bytes: 5}, writeOneFile(t, "a", "123"), writeOneFile(t, "b", "456"))
	if !errors.Is(err, archive.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestJoinRejectsAPartThatWouldHideTheNext(t *testing.T) {
	valid := writeOneFile(t, "a", "text")
	decoder, _ := zstd.NewReader(nil)
	defer decoder.Close()
	plain, err := decoder.DecodeAll(valid, nil)
	if err != nil {
		t.Fatal(err)
	}

	encoder, _ := zstd.NewWriter(nil)
	for name, data := range map[string][]byte{
		"an end of its own":   valid,
		"a truncated file":    encoder.EncodeAll(plain[:514], nil),
		"a skippable frame":   []byte("\x50\x2a\x4d\x18\x0a\x00\x00\x00"),
		"a truncated archive": valid[:20],
	} {
		part, _ := io.ReadAll(archive.Part(bytes.NewReader(data)))
		if _, _, err := join(t, archive.Limits{}, part, valid); !errors.Is(err, archive.ErrCorrupt) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
