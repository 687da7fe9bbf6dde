package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// caches compares the cost of a cache of 10,000 files and 500 MB with that of `tar | zstd` on all cores, in
// alternating runs. The save time runs from the end of the job's step to the end of the job; it covers packing and
// storing with a checksum. The replication time runs until a second node has the cache too. The restore time runs from
// the start of the job to the start of its step, on the node that has the cache.
func caches(ctx context.Context, b *bench) error {
	n, files, megabytes := envInt("N", 3), envInt("FILES", 10_000), envInt("MB", 500)
	source, packed := filepath.Join(b.dir, "from"), filepath.Join(b.dir, "packed.tar.zst")
	if err := writeSourceTree(source, files, megabytes<<20/files); err != nil {
		return err
	}
	var save, replicated, tarSave, restore, tarRestore []float64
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
		if err := b.waitReplicas(ctx); err != nil { // also keeps the upload from slowing the next baseline
			return err
		}
		replicated = append(replicated, time.Since(j.Attempts[0].Steps[0].EndedAt).Seconds())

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
	printMetric("replicated_s", percentile(replicated, 50))
	printMetric("restore_s", percentile(restore, 50))
	printMetric("restore_ratio", percentile(restore, 50)/percentile(tarRestore, 50))
	return nil
}

// waitReplicas waits until the nodes other than the first hold as many archives as the first, which saves the caches.
func (b *bench) waitReplicas(ctx context.Context) error {
	return testcluster.Await(ctx, "the second copy of the cache", func(context.Context) (bool, error) {
		counts := make([]int, len(b.cluster.Nodes))
		for i, n := range b.cluster.Nodes {
			found, err := filepath.Glob(filepath.Join(n.Dir, "blobs", strings.Repeat("[0-9a-f]", 64)))
			if err != nil {
				return false, err
			}
			counts[i] = len(found)
		}
		return counts[1]+counts[2] >= counts[0], fmt.Errorf("archives on each node: %v", counts)
	})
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
