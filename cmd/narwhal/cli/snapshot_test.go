//go:build linux

package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/backup"
)

func TestRestoreUsesTheNodesDataDirVariable(t *testing.T) {
	t.Setenv("NARWHAL_DATA_DIR", "/from/variable")
	for want, args := range map[string][]string{
		"/from/variable": {"file"},
		"/from/flag":     {"file", "--data-dir", "/from/flag"},
	} {
		cmd := snapshotRestore()
		cmd.SetArgs(args)
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		err := cmd.Execute() // without --yes, it writes nothing
		if got := cmd.Flag("data-dir").Value.String(); err == nil || got != want {
			t.Errorf("%q: directory %s, error %v", args, got, err)
		}
	}
}

func TestOnlyACompleteSnapshotReplacesAnother(t *testing.T) {
	for _, c := range []struct {
		report   backup.Report
		complete bool
	}{
		{backup.Report{LostBuilds: 2, Encrypted: 1}, true},
		{backup.Report{LostBuilds: 3}, false},
		{backup.Report{Encrypted: 1, Undecryptable: []string{"secret KEY"}}, false},
	} {
		if err := (saveOptions{acceptLost: 2}).checkComplete(c.report, "file"); (err == nil) != c.complete {
			t.Errorf("%+v: error %v", c.report, err)
		}
	}
}

func TestBackupFromTheFutureIsNotTheLatest(t *testing.T) {
	for name, tt := range map[string]struct {
		ahead   []time.Duration // in ascending order
		refused bool
	}{
		"usual skew":  {[]time.Duration{-time.Hour, time.Minute}, false},
		"wrong clock": {[]time.Duration{-time.Hour, time.Hour}, true},
		"only backup": {[]time.Duration{time.Hour}, false},
	} {
		dir := t.TempDir()
		var last string
		for _, d := range tt.ahead {
			last = "narwhal-" + strings.Repeat("a", 32) + time.Now().Add(d).UTC().Format("-20060102T150405Z") + ".snapshot"
			if err := os.WriteFile(filepath.Join(dir, last), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}

		got, err := latestBackup(t.Context(), backup.Dir{Path: dir})
		if (err != nil) != tt.refused || (got == last) == tt.refused {
			t.Errorf("%s: selected %q, error %v", name, got, err)
		}
	}
}
