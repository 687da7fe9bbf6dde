package supervise_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/supervise"
)

// TestLongJournal checks that the first and last records survive, whatever a job writes between them.
func TestLongJournal(t *testing.T) {
	needs.Time(t)
	for name, junk := range map[string][]byte{
		"records":       bytes.Repeat([]byte(`{"kind":"process","pid":7,"boot":"`+strings.Repeat("x", 1000)+`"}`+"\n"), 24_000),
		"many":          bytes.Repeat([]byte(`{"kind":"go"}`+"\n"), 100_000),
		"lines":         bytes.Repeat([]byte("x\n"), 10<<20),
		"one long line": bytes.Repeat([]byte("x"), 24<<20),
		"torn line":     []byte("torn"),
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "journal")
			if err := supervise.AppendRecord(path, supervise.Record{Kind: supervise.RecordBegun}); err != nil {
				t.Fatal(err)
			}
			file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := file.Write(junk); err != nil {
				t.Fatal(err)
			}
			if err := file.Close(); err != nil {
				t.Fatal(err)
			}
			if err := supervise.AppendRecord(path, supervise.Record{Kind: supervise.RecordEnd, Outcome: &fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 3}}); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				records, err := supervise.ReadJournal(path)
				if err != nil {
					t.Fatal(err)
				}
				o, ok := supervise.Outcome(records)
				if !ok || o.Status != fsm.Failed || o.ExitCode != 3 || !supervise.Has(records, supervise.RecordBegun) {
					t.Fatalf("end record found: %v, outcome = %+v", ok, o)
				}
				if err := supervise.CompactJournal(path); err != nil {
					t.Fatal(err)
				}
			}
			if info, err := os.Stat(path); err != nil || info.Size() > 16<<20 {
				t.Errorf("compacted journal has %d bytes, %v", info.Size(), err)
			}
		})
	}
}
