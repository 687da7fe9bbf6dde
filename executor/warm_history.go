package executor

// This file stores the images that the node's jobs use, so that they have warm containers after a restart.

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const (
	warmHistoryFile = "warm-history.json"
	// historyPrecision is how much the stored time of a key's latest use may lag. It limits the writes of a busy node.
	historyPrecision = time.Minute
)

// historyEntry is the stored form of a warmUse.
type historyEntry struct {
	Job     *pipeline.Job `json:"job"` // only the image and the limits
	Objects string        `json:"objects,omitempty"`
	At      time.Time     `json:"at"`
	Jobs    int           `json:"jobs"`
}

// Prewarm starts creating warm containers for the images that this node used before it was restarted. It must be
// called before the first Start. Close stops it.
func (d *Docker) Prewarm(ctx context.Context) {
	w := d.warm
	if w.perKey == 0 || d.cfg.Dir == "" {
		return
	}
	var entries []historyEntry
	data, err := os.ReadFile(filepath.Join(d.cfg.Dir, warmHistoryFile))
	if err == nil {
		err = json.Unmarshal(data, &entries)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			d.log.Warn("cannot read the history of warm containers; starting a new one", "error", err)
		}
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range entries {
		if e.Job != nil {
			task := Task{Work: link.Work{Spec: e.Job}, Cluster: d.cfg.Cluster, Node: d.cfg.Node, ObjectsDir: e.Objects}
			w.uses[warmKey{image: e.Job.Image, objects: e.Objects}] = warmUse{at: e.At, task: task, jobs: e.Jobs}
		}
	}
	d.startWarmPool(ctx)
}

// saveWarmHistory stores the pool's uses if they have changed.
func (d *Docker) saveWarmHistory() {
	entries, changed := d.warm.takeHistory()
	if !changed || d.cfg.Dir == "" {
		return
	}
	data, err := json.Marshal(entries)
	if err == nil {
		err = atomicfile.Write(filepath.Join(d.cfg.Dir, warmHistoryFile), data)
	}
	if err != nil {
		d.log.Warn("cannot store the history of warm containers", "error", err)
	}
}

// takeHistory returns the uses to store, and whether they have changed since the previous call.
func (w *warmPool) takeHistory() (entries []historyEntry, changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.unsaved {
		return nil, false
	}
	w.unsaved = false
	for key, u := range w.uses {
		entries = append(entries, historyEntry{Job: u.task.Work.Spec, Objects: key.objects, At: u.at, Jobs: u.jobs})
	}
	return entries, true
}
