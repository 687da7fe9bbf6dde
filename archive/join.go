package archive

// An archive can consist of parts, each with its own zstd frames. Readers see one tar file. A caller that knows the
// position of a part can read it without the others.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

const (
	blockSize = 512           // of tar
	endSize   = 2 * blockSize // the zeros that end a tar file
	// endFrame is a zstd frame with those zeros: the magic number, a header for a window of 1 KiB, and one RLE block.
	endFrame = "\x28\xb5\x2f\xfd" + "\x00\x00" + "\x03\x20\x00\x00"
)

// Join writes one archive with the entries of several, and returns the length of each part. The parts follow one another
// from offset 0. Join validates each archive and calls visit for its entries. It copies the output of Write without
// compressing it again. The limits apply to the total. After any error, the caller must discard the output.
func Join(
	ctx context.Context, w io.Writer, archives []*io.SectionReader, limits Limits, visit func(part int, e Entry) error,
) (lengths []int64, err error) {
	total := newUsage(limits)
	for i, r := range archives {
		out := &countingWriter{w: w}
		err := writePart(ctx, out, r, limits, func(e Entry) error {
			if err := total.add(e); err != nil {
				return err
			}
			return visit(i, e)
		})
		if err != nil {
			return nil, fmt.Errorf("join archives: %w", err)
		}
		lengths = append(lengths, out.n)
	}

	_, err = io.WriteString(w, endFrame)
	return lengths, err
}

// Part returns an archive with the entries of parts that Join has written. r has their bytes, in any order of the parts.
func Part(r io.Reader) io.Reader { return io.MultiReader(r, strings.NewReader(endFrame)) }

func writePart(ctx context.Context, w io.Writer, r *io.SectionReader, limits Limits, visit func(Entry) error) error {
	length, separate := lengthBeforeEnd(r)
	unpacked, err := validatePart(ctx, io.NewSectionReader(r, 0, length), separate, limits, visit)
	if err != nil {
		return err
	}

	// By itself, a part is exempt from Limits.Ratio up to ratioThreshold. After another part, it is not.
	if err := writePadding(w, min(unpacked, ratioThreshold)/defaultRatio); err != nil {
		return err
	}

	if separate {
		return copyAll(ctx, w, io.NewSectionReader(r, 0, length), length)
	}
	return writeEntries(w, limits, func(add func(Entry, io.Reader) error) error {
		return each(ctx, io.NewSectionReader(r, 0, length), limits, add)
	})
}

// lengthBeforeEnd returns the length of an archive without endFrame, and whether it has that frame.
func lengthBeforeEnd(r *io.SectionReader) (length int64, found bool) {
	last := make([]byte, len(endFrame))
	length = r.Size() - int64(len(last))

	if n, _ := r.ReadAt(last, length); string(last[:n]) != endFrame { // the next read reports an error
		return r.Size(), false
	}
	return length, true
}

// validatePart visits the entries of an archive, and returns its size as a tar file. If withoutEnd is set, r must stop
// exactly after an entry, because anything else would change the meaning of the next part.
func validatePart(ctx context.Context, r io.Reader, withoutEnd bool, limits Limits, visit func(Entry) error) (int64, error) {
	in, err := newReader(ctx, r, limits)
	if err != nil {
		return 0, err
	}
	defer in.close()

	if withoutEnd {
		in.content.r = io.MultiReader(in.zstd, bytes.NewReader(make([]byte, endSize)))
	}

	var entriesEnd int64
	for {
		e, err := in.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return 0, err
		}

		entriesEnd = in.content.n + (e.Size+blockSize-1)/blockSize*blockSize
		if err := visit(e); err != nil {
			return 0, fmt.Errorf("%s: %w", e.Path, err)
		}
	}

	if withoutEnd && in.content.n != entriesEnd+endSize {
		return 0, fmt.Errorf("%w: the data does not end with the last entry", ErrCorrupt)
	}
	return in.content.n, nil
}
