package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/snapshot"
)

// snapshots measures snapshots of a state with BUILDS finished builds. It times saving and restoring a Raft
// snapshot, and `narwhal snapshot save` and `restore`. On three nodes, it also measures how much a Raft snapshot in
// progress delays the dispatch of a small build.
//
// While entries are being applied, a Raft snapshot pauses half of the time so that builds can proceed. It then takes
// twice as long.
func snapshots(ctx context.Context, b *bench) error {
	builds := envInt("BUILDS", 100_000)
	logf("generating a state with %d builds", builds)
	state, err := generateState(builds)
	if err != nil {
		return err
	}
	if err := b.raftSnapshots(ctx, state); err != nil {
		return err
	}
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	file, passphraseFile, err := b.writeBackup(ctx, state, nil)
	if err != nil {
		return err
	}
	nodes := filepath.Join(b.dir, "nodes")
	took, err := b.timeCommand(ctx, "snapshot", "restore", file, "--passphrase-file", passphraseFile, "--data-dir",
		filepath.Join(nodes, "n1"), "--yes")
	if err != nil {
		return err
	}
	printMetric("cli_restore_s", took.Seconds())
	// Take snapshots often enough to overlap with builds. Each node checks after one to two intervals.
	stop, err := b.start(ctx, "nodes", "process", []string{"--snapshot-entries", "20", "--snapshot-interval", "5s"})
	if err != nil {
		return err
	}
	err = b.measureDispatch(ctx)
	if err == nil {
		n := b.cluster.Nodes[0]
		took, err = b.timeCommand(ctx, "snapshot", "save", filepath.Join(b.dir, "saved"), "--passphrase-file",
			passphraseFile, "--data-dir", n.Dir, "--addr", n.API)
		printMetric("cli_save_s", took.Seconds())
	}
	return errors.Join(err, stop())
}

// raftSnapshots saves and restores the state as a node does, with Raft's snapshot store and including fsync.
func (b *bench) raftSnapshots(ctx context.Context, state *fsm.State) error {
	store, err := raft.NewFileSnapshotStore(filepath.Join(b.dir, "raft"), 1, io.Discard)
	if err != nil {
		return err
	}
	source, err := newReplica(state)
	if err != nil {
		return err
	}
	var save, restore []float64
	var size int64
	for range envInt("ROUNDS", 5) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		start := time.Now()
		sink, err := store.Create(raft.SnapshotVersionMax, state.Index(), 1, raft.Configuration{}, 1, nil)
		if err != nil {
			return err
		}
		if err := source.Snapshot()(sink); err != nil {
			return errors.Join(err, sink.Cancel())
		}
		if err := sink.Close(); err != nil {
			return err
		}
		save = append(save, time.Since(start).Seconds())

		start = time.Now()
		meta, reader, err := store.Open(sink.ID())
		if err != nil {
			return err
		}
		restored := replica.New()
		if err = errors.Join(restored.Restore(reader), reader.Close()); err != nil {
			return err
		}
		restore = append(restore, time.Since(start).Seconds())
		size = meta.Size
		if got := restored.State(); got.BuildCount() != state.BuildCount() || got.Index() != state.Index() {
			return fmt.Errorf("restored %d builds at index %d, want %d at index %d",
				got.BuildCount(), got.Index(), state.BuildCount(), state.Index())
		}
		logf("saved in %.2f s, restored in %.2f s", save[len(save)-1], restore[len(restore)-1])
	}
	printMetric("snapshot_mb", float64(size)/1e6)
	printMetric("save_s", percentile(save, 50))
	printMetric("restore_s", percentile(restore, 50))
	return nil
}

// newReplica returns a replica that holds the state.
func newReplica(state *fsm.State) (*replica.Replica, error) {
	var plain bytes.Buffer
	if _, err := state.WriteTo(&plain); err != nil {
		return nil, err
	}
	r := replica.New()
	return r, r.Restore(&plain)
}

// writeBackup writes the state as a file for `narwhal snapshot restore`. It takes the keys from a temporary cluster.
// segments may be nil if the state has no archived builds.
func (b *bench) writeBackup(
	ctx context.Context, state *fsm.State, segments *history.Store,
) (file, passphraseFile string, err error) {
	dir := filepath.Join(b.dir, "founder")
	temporary, err := testcluster.Start(ctx, testcluster.Options{Binary: b.binary(), Dir: dir, Nodes: 1})
	if err != nil {
		return "", "", err
	}
	keys, err := cluster.ReadKeys(temporary.Nodes[0].Dir)
	if err = errors.Join(err, temporary.Close()); err != nil {
		return "", "", err
	}
	text, err := keys.Marshal()
	if err != nil {
		return "", "", err
	}
	const passphrase = "a passphrase of a benchmark"
	passphraseFile, file = filepath.Join(b.dir, "phrase"), filepath.Join(b.dir, "snapshot")
	if err := os.WriteFile(passphraseFile, []byte(passphrase), 0o600); err != nil {
		return "", "", err
	}
	f, err := os.Create(file)
	if err != nil {
		return "", "", err
	}
	r, w := io.Pipe()
	var writer sync.WaitGroup
	writer.Go(func() {
		_, err := state.WriteTo(w)
		if err == nil {
			err = segments.WriteBackup(ctx, w, state)
		}
		_ = w.CloseWithError(err) // the reader receives the error
	})
	err = snapshot.Write(f, passphrase, snapshot.Header{
		ClusterID: keys.ClusterID, Generation: keys.Generation, Index: state.Index(),
		SavedAt: time.Now().UTC(), SavedBy: "bench", Keys: text,
	}, r)
	_ = r.CloseWithError(err)
	writer.Wait()
	return file, passphraseFile, errors.Join(err, f.Close())
}

func (b *bench) timeCommand(ctx context.Context, args ...string) (time.Duration, error) {
	start := time.Now()
	out, err := exec.CommandContext(ctx, b.binary(), args...).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("narwhal %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return time.Since(start), nil
}

// snapshotCleanupTime is how long a node keeps cleaning up after it has written a snapshot.
const snapshotCleanupTime = 500 * time.Millisecond

// measureDispatch runs small builds sequentially while the nodes take snapshots. It measures the time from
// acceptance to the start of the first step, separately for the builds that overlap with a snapshot on any node and
// for the others.
func (b *bench) measureDispatch(ctx context.Context) error {
	n := envInt("N", 300)
	if _, err := b.repo.Commit("first", smallProject("true", "")); err != nil {
		return err
	}
	shas, err := b.repo.Commits(4*n + 1)
	if err != nil {
		return err
	}
	if err := b.warmUp(ctx, shas[0]); err != nil {
		return err
	}
	snapshots := &snapshotWatcher{open: make(map[string]time.Time)}
	watchCtx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { snapshots.watch(watchCtx, b.cluster) })
	defer watcher.Wait()
	defer cancel()
	logf("running small builds until %d have overlapped with a snapshot and as many have not", n)
	var during, between []float64
	for i, sha := range shas[1:] {
		if len(during) >= n && len(between) >= n {
			break
		}
		build, err := b.trigger(ctx, sha, fmt.Sprintf("beside-%d", i))
		if err != nil {
			return err
		}
		accepted := time.Now()
		done, err := b.waitPassed(ctx, build.ID)
		if err != nil {
			return err
		}
		first, err := firstStepStart(done)
		if err != nil {
			return err
		}
		took := max(0, milliseconds(first.Sub(accepted)))
		if snapshots.overlaps(accepted, first) {
			during = append(during, took)
		} else {
			between = append(between, took)
		}
	}
	count := snapshots.count()
	if len(during) == 0 || len(between) == 0 || count == 0 {
		return fmt.Errorf("nothing to compare: %d builds overlapped with one of %d snapshots, and %d did not",
			len(during), count, len(between))
	}
	logf("%d snapshots were taken; %d builds overlapped with one, and %d did not", count, len(during), len(between))
	printMetric("snapshots", float64(count))
	printMetric("dispatch_p50_ms", percentile(between, 50))
	printMetric("dispatch_max_ms", percentile(between, 100))
	printMetric("beside_p50_ms", percentile(during, 50))
	printMetric("beside_p99_ms", percentile(during, 99))
	printMetric("beside_max_ms", percentile(during, 100))
	printMetric("dispatch_pause_ms", max(0, percentile(during, 100)-percentile(between, 100)))
	return nil
}
