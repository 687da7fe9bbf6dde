package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/snapshot"
)

func restore(t *testing.T, header snapshot.Header, data []byte, opts RestoreOptions) (Report, error) {
	opts.Log = discard
	_, report, err := Restore(t.Context(), header, bytes.NewReader(data), opts)
	return report, err
}

// restoredState reads the state from which the node in dir would start.
func restoredState(t *testing.T, dir string) *fsm.State {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*", "state.bin"))
	if check(t, err); len(files) != 1 {
		t.Fatalf("Raft snapshots: %q, want one", files)
	}
	data, err := os.ReadFile(files[0])
	check(t, err)
	state, err := fsm.Restore(bytes.NewReader(data))
	check(t, err)
	check(t, state.Verify())
	return state
}

func TestRestoreWithoutSegments(t *testing.T) {
	c := newTestCluster(t)
	whole, stateLen := c.stream()
	damaged := slices.Clone(whole)
	damaged[stateLen+int(c.state.Manifest().Segments[0].Size)] ^= 1
	for name, tt := range map[string]struct {
		data []byte
		lost BuildRange
	}{
		"saved by the CLI of 9c40280": {whole[:stateLen], BuildRange{1, 3}},
		"truncated by a proxy":        {whole[:len(whole)-1], BuildRange{3, 3}},
		"damaged":                     {damaged, BuildRange{2, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			dir, lost := t.TempDir(), uint(tt.lost.Last-tt.lost.First+1)
			var refusal *LostBuildsError
			if _, err := Inspect(c.header(), bytes.NewReader(tt.data)); !errors.As(err, &refusal) {
				t.Errorf("Inspect: %v", err)
			}
			_, err := restore(t, c.header(), tt.data, RestoreOptions{DataDir: dir, AcceptLostBuilds: lost - 1})
			if !errors.As(err, &refusal) || !slices.Equal(refusal.Report.LostRanges, []BuildRange{tt.lost}) {
				t.Fatalf("with a limit that is too low: %v; want the range %v", err, tt.lost)
			}
			if _, err := cluster.ReadKeys(dir); err == nil {
				t.Error("the refused restore created a node")
			}
			report, err := restore(t, c.header(), tt.data, RestoreOptions{DataDir: dir, AcceptLostBuilds: lost})
			check(t, err)
			state := restoredState(t, dir)
			if m := state.Manifest(); m.Builds() != 3-int(lost) || m.LostBuilds() != 0 || report.Builds != 4-int(lost) ||
				state.Index() != c.state.Index() || count(state.Secrets()) != 1 {
				t.Errorf("restored %d archived builds at index %d; report: %+v", m.Builds(), state.Index(), report)
			}
		})
	}
}

func TestRestoreUsesTheSegmentsOfTheDataDirectory(t *testing.T) {
	c := newTestCluster(t)
	c.markLost(0)
	whole, stateLen := c.stream()
	report, err := restore(t, c.header(), whole[:stateLen], RestoreOptions{DataDir: c.dir, AcceptLostBuilds: 3})
	if check(t, err); report.LostBuilds != 0 || restoredState(t, c.dir).Manifest().Builds() != 3 {
		t.Errorf("builds were deleted: %+v", report)
	}
}

func TestRestoreOfBuildsThatWereAlreadyLost(t *testing.T) {
	c := newTestCluster(t)
	c.markLost(0)
	c.markLost(2)
	data, _ := c.stream()
	for accept, hidden := range map[uint]int{0: 2, 2: 0} {
		dir := t.TempDir()
		report, err := restore(t, c.header(), data, RestoreOptions{DataDir: dir, AcceptLostBuilds: accept})
		check(t, err)
		got := restoredState(t, dir).Manifest().LostBuilds()
		if got != hidden || !slices.Equal(report.LostRanges, []BuildRange{{1, 1}, {3, 3}}) {
			t.Errorf("accepting %d: %d builds are hidden, want %d; report: %+v", accept, got, hidden, report)
		}
		if report.Missing(1) == "" || report.Missing(2) != "" {
			t.Errorf("missing %q with a limit of 1, and %q with 2", report.Missing(1), report.Missing(2))
		}
	}
}

func TestRestoreOfADownloadWithoutKeys(t *testing.T) {
	c := newTestCluster(t)
	data, _ := c.stream()
	member, empty := t.TempDir(), filepath.Join(t.TempDir(), "new")
	_, err := restore(t, c.header(), data, RestoreOptions{DataDir: member})
	check(t, err)
	report, err := restore(t, snapshot.Header{}, data, RestoreOptions{DataDir: member})
	if err != nil || len(report.Undecryptable) != 0 || report.Builds != 4 {
		t.Errorf("on a member: %+v, %v", report, err)
	}
	if _, err := restore(t, snapshot.Header{}, data, RestoreOptions{DataDir: empty}); !errors.Is(err, ErrNoKeys) {
		t.Errorf("on a new node: %v, want ErrNoKeys", err)
	}
	report, err = restore(t, snapshot.Header{}, data, RestoreOptions{DataDir: empty, AcceptLostSecrets: true})
	if err != nil || len(report.Undecryptable) != 1 || restoredState(t, empty).Manifest().Builds() != 3 {
		t.Errorf("without the secrets: %+v, %v", report, err)
	}
}

func TestVerify(t *testing.T) {
	c := newTestCluster(t)
	whole, stateLen := c.stream()
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for name, tt := range map[string]struct {
		ctx        context.Context
		header     snapshot.Header
		stream     io.Reader
		ok, report bool
	}{
		"whole":            {t.Context(), c.header(), bytes.NewReader(whole), true, true},
		"without segments": {t.Context(), c.header(), bytes.NewReader(whole[:stateLen]), false, true},
		"other keys":       {t.Context(), newTestCluster(t).header(), bytes.NewReader(whole), false, true},
		"no keys":          {t.Context(), snapshot.Header{}, bytes.NewReader(whole), false, true},
		"truncated state":  {t.Context(), c.header(), bytes.NewReader(whole[:stateLen-1]), false, false},
		"interrupted":      {interrupted, c.header(), bytes.NewReader(whole), false, false},
		"damaged end": {
			t.Context(), c.header(), io.MultiReader(bytes.NewReader(whole), iotest.ErrReader(snapshot.ErrDamaged)), false, false,
		},
	} {
		temp := t.TempDir()
		report, err := Verify(tt.ctx, tt.header, tt.stream, temp)
		if (err == nil) != tt.ok || (report != nil) != tt.report {
			t.Errorf("%s: report %+v, error %v", name, report, err)
		}
		if tt.ok && (report.Builds != 4 || report.Archived != 3 || report.Encrypted != 1 || report.StateVersion != fsm.StateVersion) {
			t.Errorf("%s: report %+v", name, report)
		}
		if left, _ := os.ReadDir(temp); len(left) > 0 {
			t.Errorf("%s: left %v", name, left)
		}
	}
}

func TestVerifyDeletesWhatAKilledRunLeft(t *testing.T) {
	temp := t.TempDir()
	stays := map[string]bool{"1/data": false, "2/data": true, "3/notes": true, "mine/data": true}
	for name := range stays {
		check(t, os.MkdirAll(filepath.Join(temp, verifyPrefix+name), 0o700))
	}
	running, err := lockDir(filepath.Join(temp, verifyPrefix+"2"), syscall.LOCK_EX)
	check(t, err)
	defer running.Close()
	removeAbandoned(temp)
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(temp, verifyPrefix+name)); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestWriteLeavesABadBackupUnfinished covers the web UI, which has already sent the start of the file.
func TestWriteLeavesABadBackupUnfinished(t *testing.T) {
	c := newTestCluster(t)
	whole, _ := c.stream()
	const passphrase = "correct horse battery"
	var file bytes.Buffer
	_, err := Write(&file, passphrase, c.header(), bytes.NewReader(whole), func(Report) error { return io.EOF })
	if !errors.Is(err, io.EOF) {
		t.Errorf("Write: %v, want the error of accept", err)
	}
	header, stream, err := snapshot.Open(&file, passphrase)
	if err == nil {
		_, err = Inspect(header, stream)
	}
	if err == nil {
		t.Error("the rejected file can be read")
	}
}

// This release's CLI must be able to back up the clusters of later ones.
func TestLaterStateIsCheckedButNotRestored(t *testing.T) {
	c := newTestCluster(t)
	data, stateLen := c.stream()
	c.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion + 1}})

	var stream bytes.Buffer
	_, err := c.current().SnapshotFor(fsm.StateVersion).WriteTo(&stream)
	check(t, err)
	stream.Write(data[stateLen:])

	report, err := Inspect(c.header(), bytes.NewReader(stream.Bytes()))
	if err != nil || report.Archived == 0 || report.Encrypted == 0 || len(report.Undecryptable) > 0 {
		t.Errorf("Inspect returned %+v, %v", report, err)
	}
	if _, err := Verify(t.Context(), c.header(), &stream, t.TempDir()); !errors.Is(err, snapshot.ErrNewer) {
		t.Errorf("Verify returned %v, want %v", err, snapshot.ErrNewer)
	}
}
