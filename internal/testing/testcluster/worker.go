package testcluster

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// Worker is a process of `narwhal worker`. It has no API, so the methods of Node that need one do not work.
type Worker struct {
	*localcluster.Node

	InPool bool // it is a machine of a Pool
}

// NewWorker adds a worker that joins at a URL with a token, but does not start it. It has the nodes' executor, and none
// of Options.Args.
func (c *Cluster) NewWorker(url, token string, args ...string) (*Worker, error) {
	return c.addWorker("w", token, append([]string{"--join", url, "--cpu", "2", "--memory", "2Gi"}, args...))
}

func (c *Cluster) addWorker(prefix, token string, args []string) (*Worker, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	name := fmt.Sprint(prefix, len(c.workers)+1)
	tokenFile := filepath.Join(c.opts.Dir, name+".token")
	flags := slices.Concat([]string{"--stop-grace", "1s"}, args, []string{"--token-file", tokenFile})

	w := &Worker{Node: c.local.NewWorker(name, flags...)}
	c.workers = append(c.workers, w)
	return w, os.WriteFile(tokenFile, []byte(token+"\n"), 0o600)
}

// Workers returns all workers from NewWorker and of a Pool, also those that have exited.
func (c *Cluster) Workers() []*Worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.workers)
}

// Processes returns the nodes and the workers.
func (c *Cluster) Processes() []*localcluster.Node {
	all := slices.Clone(c.local.Nodes)
	for _, w := range c.Workers() {
		all = append(all, w.Node)
	}
	return all
}

func (c *Cluster) endWorkers() (err error) {
	for _, w := range c.Workers() {
		err = errors.Join(err, w.Crash())
	}
	return err
}

// Start launches the process, and waits until its ID is known. That needs no response from the cluster.
func (w *Worker) Start(ctx context.Context) error {
	if err := w.Launch(); err != nil || w.ID != "" {
		return err
	}
	return Await(ctx, w.Name+" to create its identity", func(context.Context) (bool, error) {
		text, err := os.ReadFile(filepath.Join(w.Dir, "worker.json"))
		if err != nil {
			return false, fmt.Errorf("%w; its log: %s", err, w.Log())
		}
		var identity struct {
			Key     ed25519.PrivateKey `json:"key"`
			TokenID string             `json:"token_id"`
		}
		if err := json.Unmarshal(text, &identity); err != nil {
			return false, err
		}
		w.ID = tunnel.WorkerID(ed25519.PublicKey(identity.Key[ed25519.SeedSize:]), identity.TokenID)
		return true, nil
	})
}

// Vanish kills the process and its steps, and deletes its data directory, as the deletion of a machine would.
func (w *Worker) Vanish() error {
	if err := w.Crash(); err != nil {
		return err
	}
	// A git command of the killed process may still create files.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return Await(ctx, "the directory of "+w.Name+" to be deleted", func(context.Context) (bool, error) {
		_ = syscall.Unmount(w.Dir, syscall.MNT_DETACH) // in case of MountReadOnly
		err := os.RemoveAll(w.Dir)
		return err == nil, err
	})
}
