//go:build linux

package cli

import (
	"io"
	"testing"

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
