package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/testing/s3test"
	"github.com/codepr/narwhal/snapshot"
)

// testFile replaces the encrypted format. Like that, it detects damage and a wrong passphrase.
type testFile struct {
	Header snapshot.Header
	Stream []byte
	Sum    [32]byte
}

func testEncrypt(w io.Writer, passphrase string, header snapshot.Header, stream io.Reader) error {
	data, err := io.ReadAll(stream)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(testFile{header, data, sha256.Sum256(append([]byte(passphrase), data...))})
}

func testDecrypt(r io.Reader, passphrase string) (snapshot.Header, io.ReadCloser, error) {
	var f testFile
	data, err := io.ReadAll(r)
	if err != nil || json.Unmarshal(data, &f) != nil || f.Sum != sha256.Sum256(append([]byte(passphrase), f.Stream...)) {
		return f.Header, nil, snapshot.ErrDamaged
	}
	return f.Header, io.NopCloser(bytes.NewReader(f.Stream)), nil
}

// faultyStore injects faults into a destination.
type faultyStore struct {
	destination.Store
	full, corrupt atomic.Bool
}

func (s *faultyStore) Put(ctx context.Context, name string, r io.Reader) error {
	if s.full.Load() {
		r = io.MultiReader(io.LimitReader(r, 100), iotest.ErrReader(syscall.ENOSPC))
	}
	if s.corrupt.Load() {
		r = io.MultiReader(strings.NewReader("x"), r)
	}
	return s.Store.Put(ctx, name, r)
}

func (s *faultyStore) Close() error { return nil }

// scheduled is a cluster that saves a backup every hour, and keeps two.
type scheduled struct {
	*testCluster
	store   *faultyStore
	deposed atomic.Bool // proposals fail
}

func newScheduled(t *testing.T, store destination.Store) *scheduled {
	c := &scheduled{testCluster: newTestCluster(t), store: &faultyStore{Store: store}}
	c.set(settings.BackupPassphrase, "the first passphrase")
	c.set(settings.BackupKeep, "2")
	c.set(settings.BackupEvery, "1h")
	return c
}

func (c *scheduled) set(name, value string) {
	v := fsm.SettingValue{Name: name, Value: value}
	if name == settings.BackupPassphrase {
		v = fsm.SettingValue{Name: name, Sealed: c.seal(fsm.SealedSetting(name), value)}
	}
	c.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{v}}})
}

func (c *scheduled) newLeader() *Scheduler {
	s := NewScheduler(SchedulerConfig{
		Node: "n1", Watch: c.watch, Secrets: c.secrets, Log: discard,
		Propose: func(_ context.Context, command fsm.Command) (fsm.Result, error) {
			if c.deposed.Load() {
				return fsm.Result{}, errors.New("not the leader")
			}
			return c.apply(command), nil
		},
		Header: func(uint64) (snapshot.Header, error) { return c.header(), nil },
		Stream: func(ctx context.Context, w io.Writer, state *fsm.State, _ bool) error {
			return c.writeStream(ctx, w, state)
		},
		Open: func(context.Context) (destination.Store, error) { return c.store, nil },
	})
	s.encrypt, s.decrypt = testEncrypt, testDecrypt
	return s
}

// lead runs a new leader for some time on the fake clock, which starts at midnight.
func (c *scheduled) lead(d time.Duration) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var leader sync.WaitGroup
	leader.Go(func() { _ = c.newLeader().Run(ctx) })
	time.Sleep(d)
	synctest.Wait()
	cancel()
	leader.Wait()
}

// want checks the times of the stored backups, newest first, and whether the state has an error. A question mark follows
// an incomplete backup.
func (c *scheduled) want(times string, failed bool) {
	c.t.Helper()
	files, err := c.store.List(c.t.Context())
	check(c.t, err)
	entries, got := catalog(files, c.keys.ClusterID)
	for _, e := range entries {
		got = append(got, e.SavedAt.Format("15:04")+map[bool]string{true: "?"}[e.Incomplete])
	}
	if record := c.current().Backups(); strings.Join(got, " ") != times || (record.Error != "") != failed {
		c.t.Fatalf("stored %q, want %q; recorded %+v", got, times, record)
	}
}

func runScheduled(t *testing.T, test func(c *scheduled, dir string)) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		test(newScheduled(t, Dir{Path: dir}), dir)
	})
}

func TestEachIntervalHasOneBackup(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		c.set(settings.BackupKeep, "9")
		time.Sleep(20 * time.Minute)
		for range 10 {
			c.lead(11 * time.Minute)
		}
		c.want("02:00 01:00 00:20", false)
		time.Sleep(3 * time.Hour) // no leader
		c.lead(time.Hour)
		c.want("06:00 05:10 02:00 01:00 00:20", false)
	})
}

func TestNextLeaderRecordsAStoredBackup(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		c.lead(119 * time.Minute)
		c.deposed.Store(true)
		c.lead(5 * time.Minute)
		c.want("02:00 01:00 00:00", false) // nothing is deleted without a record
		c.deposed.Store(false)
		c.lead(5 * time.Minute)
		c.want("02:00 01:00", false)
		if got := c.current().Backups(); got.SavedAt.Hour() != 2 || got.Size == 0 {
			c.t.Errorf("recorded %+v", got)
		}
	})
}

func TestRestoredClusterSavesItsOwnBackup(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		saved := c.current()
		c.lead(5 * time.Minute)
		c.state = saved
		c.keys.Generation++
		c.lead(time.Minute)
		c.want("00:05 00:00", false)
	})
}

func TestUnconfirmedRestoreLeavesBackupsAlone(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		c.lead(90 * time.Minute)
		c.must(fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 2}})
		c.lead(3 * time.Hour)
		c.want("01:00 00:00", false)

		c.must(fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{}})
		c.lead(time.Minute)
		c.want("04:30 01:00", false)
	})
}

func TestFailedBackupsDeleteNothing(t *testing.T) {
	for name, fault := range map[string]func(*scheduled) *atomic.Bool{
		"full disk":    func(c *scheduled) *atomic.Bool { return &c.store.full },
		"corrupt file": func(c *scheduled) *atomic.Bool { return &c.store.corrupt },
	} {
		t.Run(name, func(t *testing.T) {
			runScheduled(t, func(c *scheduled, _ string) {
				c.lead(90 * time.Minute)
				c.set(settings.BackupKeep, "1")
				fault(c).Store(true)
				c.lead(3 * time.Hour)
				c.want("01:00 00:00", true)
				time.AfterFunc(50*time.Second, func() { fault(c).Store(false) })
				c.lead(10 * time.Minute) // it tries at 0, 15, 45 and 105 s
				c.want("04:31", false)
			})
		})
	}
}

func TestIncompleteBackupsKeepTheCompleteOnes(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		c.lead(90 * time.Minute)
		c.markLost(1)
		c.lead(4 * time.Hour)
		c.want("05:00? 04:00? 01:00 00:00", true)
		if got := c.current().Backups().SavedAt; got.Hour() != 1 {
			c.t.Errorf("the last success is at %s", got)
		}
		c.set(settings.BackupAcceptLost, "1")
		c.lead(2 * time.Hour)
		c.want("07:00 06:00", false)
		c.must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Name: "KEY", Sealed: []byte("damaged")}}})
		c.lead(time.Hour)
		c.want("08:00? 07:00 06:00", true)
	})
}

func TestChangedSettingRepeatsAnIncompleteBackup(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		c.markLost(1)
		time.AfterFunc(10*time.Minute, func() { c.set(settings.BackupKeep, "5") })
		c.lead(20 * time.Minute)
		c.want("00:10? 00:00?", true)
		c.set(settings.BackupAcceptLost, "1")
		c.lead(20 * time.Minute)
		c.want("00:20 00:10? 00:00?", false)
	})
}

func TestNewPassphraseStartsABackup(t *testing.T) {
	runScheduled(t, func(c *scheduled, _ string) {
		time.AfterFunc(10*time.Minute, func() { c.set(settings.BackupKeep, "5") })
		time.AfterFunc(20*time.Minute, func() { c.set(settings.BackupPassphrase, "the second passphrase") })
		c.lead(50 * time.Minute)
		c.want("00:20 00:00", false)
		c.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Unset: []string{settings.BackupPassphrase}}})
		c.lead(time.Hour)
		c.want("00:20 00:00", true)
	})
}

func TestWrongClockDoesNotStopBackups(t *testing.T) {
	runScheduled(t, func(c *scheduled, dir string) {
		future := time.Now().Add(1001 * time.Hour)
		c.must(fsm.Command{SetBackups: &fsm.Backups{StoredAt: future, StateTime: future}})
		check(c.t, os.WriteFile(filepath.Join(dir, nameOf(c.keys.ClusterID, future)), nil, 0o600))
		c.lead(150 * time.Minute)
		c.want("17:00 02:00 01:00", false)
	})
}

func TestPassphraseFromAWrongClockCausesNoEndlessBackups(t *testing.T) {
	c := newScheduled(t, nil)
	state, _ := c.watch()
	now := state.Now().Add(-1000 * time.Hour)
	correction := fsm.Command{At: now, RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}
	state, _ = fsm.Apply(state, state.Index()+1, 1, []fsm.Command{correction})

	last := fsm.Backups{SavedAt: now, StoredAt: now, StateTime: now}
	if policyOf(state).untilDue(last, now) <= 0 {
		t.Error("another backup is due at once")
	}
}

func TestBackupLeavesRoomOnTheDataDisk(t *testing.T) {
	dir, err := NodeDir(t.TempDir(), t.TempDir())
	if check(t, err); dir.reserve == 0 {
		t.Error("no space is reserved")
	}
	dir.reserve = math.MaxInt64
	err = dir.Put(t.Context(), "name", strings.NewReader("data"))
	if left, _ := os.ReadDir(dir.Path); err == nil || len(left) > 0 {
		t.Errorf("error %v; left %v", err, left)
	}
}

// TestDestinations saves three backups to each kind of destination, among the files of others.
func TestDestinations(t *testing.T) {
	for _, v := range s3test.Environment() {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	openBucket := func(url string) destination.Store {
		b, err := bucket.Open(t.Context(), bucket.Config{URL: url, Log: discard})
		check(t, err)
		_, err = b.Claim(t.Context(), "cluster")
		check(t, errors.Join(err, b.Close()))
		store, err := bucket.OpenBackups(t.Context(), url)
		check(t, err)
		return store
	}
	for name, store := range map[string]destination.Store{
		"directory":   Dir{Path: t.TempDir()},
		"S3":          openBucket(s3test.New(t, "ci").URL + "&prefix=team/"),
		"file bucket": openBucket("file://" + t.TempDir()),
	} {
		t.Run(name, func(t *testing.T) {
			c, old := newScheduled(t, store), time.Now().Add(-48*time.Hour)
			own := nameOf(c.keys.ClusterID, old)
			want := []string{"notes.txt", nameOf(strings.Repeat("0", 32), old), own + ".copy"}
			for _, name := range append([]string{own + ".12ab.tmp", own + markerSuffix}, want...) {
				check(t, store.Put(t.Context(), name, strings.NewReader("data")))
			}
			save := func() error { return c.newLeader().save(t.Context(), c.current(), policyOf(c.current())) }
			check(t, save())
			for range 2 {
				check(t, save())
				want = append(want, c.current().Backups().Name)
			}
			if c.store.full.Store(true); save() == nil {
				t.Error("a truncated backup succeeded")
			}
			files, err := store.List(t.Context())
			check(t, errors.Join(err, store.Close()))
			var got []string
			for _, f := range files {
				got = append(got, f.Name)
			}
			slices.Sort(got)
			if slices.Sort(want); !slices.Equal(got, want) {
				t.Errorf("stored %q, want %q", got, want)
			}
		})
	}
}
