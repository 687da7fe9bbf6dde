package archive

// An archive can contain named subsets, which may overlap. Each entry is stored once, and lists its subsets in the
// "comment" record of its PAX header, which tar programs ignore.

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	subsetsRecord = "comment"
	subsetsPrefix = "narwhal artifacts: "
)

// Subset is a named selection of files. Paths and Exclude are as in PackOptions.
type Subset struct {
	Name    string // must not contain a comma or a slash
	Paths   []string
	Exclude []string
}

// In reports whether the entry belongs to one of the named subsets. Every entry is in an empty list.
func (e *Entry) In(subsets []string) bool {
	for name := range strings.SplitSeq(e.Subsets, ",") {
		if slices.Contains(subsets, strings.ReplaceAll(name, "/", ",")) {
			return true
		}
	}
	return len(subsets) == 0
}

// subsetsOf returns the Entry.Subsets of a header.
func subsetsOf(h *tar.Header) string {
	if names, ok := strings.CutPrefix(h.PAXRecords[subsetsRecord], subsetsPrefix); ok {
		return names
	}
	return ""
}

// findSubsets walks the matches without packing them, and records the subsets of each entry. An entry is written when
// its first subset reaches it, so the later ones must be known by then.
func (w *walker) findSubsets(matches []match) error {
	w.subsets, w.findingSubsets = make(map[string]string), true
	defer func() { w.findingSubsets = false }()
	for _, m := range matches {
		if err := w.match(m); err != nil {
			return err
		}
	}
	return nil
}

// addToSubset records that an entry belongs to the subset that is being walked.
func (w *walker) addToSubset(name string) {
	switch e := (Entry{Subsets: w.subsets[name]}); {
	case e.Subsets == "":
		w.subsets[name] = w.subset
	case !e.In([]string{w.subset}):
		w.subsets[name] += "," + w.subset
	}
}

// Filter writes an archive with those entries of r that are in one of the subsets. After any error, the caller must
// discard the output.
func Filter(ctx context.Context, w io.Writer, r io.Reader, subsets []string, limits Limits) error {
	err := Write(w, limits, func(add func(Entry, io.Reader) error) error {
		return each(ctx, r, limits, func(e Entry, content io.Reader) error {
			if !e.In(subsets) {
				return nil
			}
			return add(e, content)
		})
	})
	if err != nil {
		return fmt.Errorf("filter archive: %w", err)
	}
	return nil
}
