package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// caches compares the cost of a cache of 10,000 files and 500 MB with that of `tar | zstd` on all cores, in
// alternating runs. The save time runs from the end of the job's step to the end of the job; it covers packing,
// storing with a checksum and replicating to a second node. The restore time runs from the start of the job to the
// start of its step, on the node that has the cache.
func caches(ctx context.Context, b *bench) error {
	n, files, megabytes := envInt("N", 3), envInt("FILES", 10_000), envInt("MB", 500)
	source, packed := filepath.Join(b.dir, "from"), filepath.Join(b.dir, "packed.tar.zst")
	if err := writeSourceTree(source, files, megabytes<<20/files); err != nil {
		return err
	}
	var save, tarSave, restore, tarRestore []float64
	for i := range n {
		logf("round %d of %d", i+1, n)
		took, err := timed(func() error { return shell(ctx, `tar -C "$1" -cf - . | zstd -q -T0 -f -o "$2"`, source, packed) })
		if err != nil {
			return err
		}
		tarSave = append(tarSave, took)
		j, err := b.runCacheJob(ctx, fmt.Sprint("push-", i), "cp -a "+source+" files")
		if err != nil {
			return err
		}
		save = append(save, j.EndedAt.Sub(j.Attempts[0].Steps[0].EndedAt).Seconds())

		extracted := filepath.Join(b.dir, "to")
		if err := os.Mkdir(extracted, 0o755); err != nil {
			return err
		}
		took, err = timed(func() error { return shell(ctx, `zstd -q -d -c "$1" | tar -C "$2" -xf -`, packed, extracted) })
		if err := errors.Join(err, os.RemoveAll(extracted)); err != nil {
			return err
		}
		tarRestore = append(tarRestore, took)
		if j, err = b.runCacheJob(ctx, fmt.Sprint("pull-", i),
			fmt.Sprintf("test $(find files -type f | wc -l) = %d", files)); err != nil {
			return err
		}
		restore = append(restore, j.Attempts[0].Steps[0].StartedAt.Sub(j.StartedAt).Seconds())
	}
	printMetric("save_s", percentile(save, 50))
	printMetric("save_ratio", percentile(save, 50)/percentile(tarSave, 50))
	printMetric("restore_s", percentile(restore, 50))
	printMetric("restore_ratio", percentile(restore, 50)/percentile(tarRestore, 50))
	return nil
}

func timed(do func() error) (seconds float64, err error) {
	start := time.Now()
	err = do()
	return time.Since(start).Seconds(), err
}

// runCacheJob runs a job that only saves or only restores the directory "files". The name is "push-KEY" to save, or
// "pull-KEY" to restore.
func (b *bench) runCacheJob(ctx context.Context, name, command string) (api.Job, error) {
	policy, key := name[:4], name[5:]
	done, err := b.build(ctx, fmt.Sprintf("labels: {node: %s}\ncache: [{key: big-%s, paths: [files], policy: %s}]\nsteps: [{command: %q}]\n",
		b.cluster.Nodes[0].Name, key, policy, command), name)
	if err != nil {
		return api.Job{}, err
	}
	for _, j := range done.Jobs {
		if j.Kind == fsm.KindRun {
			return j, nil
		}
	}
	return api.Job{}, fmt.Errorf("build %d has no job", done.ID)
}
