package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// poolsFile has commands that keep a file for each machine, with its token and the words of its command.
const poolsFile = `pools:
  spare:
    trust: [repository]
    labels: {kind: pool}
    size: {cpu: 2, memory: 1Gi}
    min: %[2]d
    max: %[3]d
    executor: process
    join_timeout: 1m
    command_timeout: 15s
    list: ls %[1]s
    create: |
      cd %[1]s
      eval "set -- $NARWHAL_WORKER_COMMAND"
      shift 2
      echo $(cat $NARWHAL_TOKEN_FILE) "$@" >.$NARWHAL_MACHINE
      mv .$NARWHAL_MACHINE $NARWHAL_MACHINE
    destroy: rm -f %[1]s/$NARWHAL_MACHINE
`

// Pool provides the machines of a pool with the label kind=pool. Each is a Worker. This process starts them, so that
// they do not share the network and the mounts of the leader that requested them.
type Pool struct {
	File string // for --pools-file

	dir      string
	mu       sync.Mutex
	machines map[string]*Worker // by the path of their file
}

// NewPool writes the files of a pool to a new directory.
func NewPool(dir string, minMachines, maxMachines int) (*Pool, error) {
	p := &Pool{File: filepath.Join(dir, "pools.yml"), dir: filepath.Join(dir, "machines"), machines: map[string]*Worker{}}
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return nil, err
	}
	return p, os.WriteFile(p.File, fmt.Appendf(nil, poolsFile, p.dir, minMachines, maxMachines), 0o600)
}

// Serve creates and destroys the machines that a cluster requests. The caller must call stop before Cluster.Close.
func (p *Pool) Serve(ctx context.Context, c *Cluster) (stop func() error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))

	var serving errgroup.Group
	serving.Go(func() error {
		for backoff.Sleep(ctx, 200*time.Millisecond) {
			if err := p.reconcile(ctx, c); err != nil && ctx.Err() == nil {
				return fmt.Errorf("provide the pool's machines: %w", err)
			}
		}
		return nil
	})

	return func() error {
		cancel()
		return serving.Wait()
	}
}

func (p *Pool) reconcile(ctx context.Context, c *Cluster) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	requested, err := filepath.Glob(filepath.Join(p.dir, "narwhal-*"))
	for path := range p.machines {
		if !slices.Contains(requested, path) {
			err = errors.Join(err, p.destroy(path))
		}
	}

	for _, path := range requested {
		if p.machines[path] == nil {
			err = errors.Join(err, p.create(ctx, c, path))
		}
	}
	return err
}

func (p *Pool) create(ctx context.Context, c *Cluster, path string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	token, flags, _ := strings.Cut(string(text), " ")
	w, err := c.addWorker("m", token, strings.Fields(flags))
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	w.InPool = true
	p.machines[path] = w
	return w.Start(ctx)
}

func (p *Pool) destroy(path string) error {
	w := p.machines[path]
	delete(p.machines, path)
	return errors.Join(w.Vanish(), os.RemoveAll(path))
}

// Machines returns the machines that exist.
func (p *Pool) Machines() (machines []*Worker) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, path := range slices.Sorted(maps.Keys(p.machines)) {
		machines = append(machines, p.machines[path])
	}
	return machines
}

// Vanish destroys a machine without a request of the cluster, as happens to a spot instance.
func (p *Pool) Vanish(w *Worker) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	for path, machine := range p.machines {
		if machine == w {
			return p.destroy(path)
		}
	}
	return nil
}
