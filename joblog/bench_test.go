package joblog_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/joblog"
)

// BenchmarkWrite compares a log with a plain file that receives the same writes.
func BenchmarkWrite(b *testing.B) {
	piece := bytes.Repeat([]byte("ok  \tgithub.com/codepr/narwhal/joblog\t1.192s: a line as builds print them\n"), 800)
	b.Run("file", func(b *testing.B) {
		file, err := os.Create(filepath.Join(b.TempDir(), "file"))
		if err != nil {
			b.Fatal(err)
		}
		defer file.Close()
		b.SetBytes(int64(len(piece)))
		for b.Loop() {
			if _, err := file.Write(piece); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("log", func(b *testing.B) {
		w, err := joblog.Create(filepath.Join(b.TempDir(), "log"), 1<<40)
		if err != nil {
			b.Fatal(err)
		}
		out := w.Stream(0)
		b.SetBytes(int64(len(piece)))
		for b.Loop() {
			out.Write(piece)
		}
		if err := w.Close(); err != nil {
			b.Fatal(err)
		}
	})
}

// TestOutputIsNotCopied checks that a write's allocations do not grow with its size. An extra copy would double the
// time that a job spends printing.
func TestOutputIsNotCopied(t *testing.T) {
	w, err := joblog.Create(filepath.Join(t.TempDir(), "log"), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Close() }()
	out := w.Stream(0)
	allocations := func(lines int) float64 {
		piece := bytes.Repeat([]byte("a line as builds print them\n"), lines)
		return testing.AllocsPerRun(5, func() { out.Write(piece) })
	}
	if few, many := allocations(1), allocations(100_000); many > few+5 {
		t.Errorf("%.0f allocations for a line, %.0f for 100,000", few, many)
	}
}
