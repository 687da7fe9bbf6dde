package warmpool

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
	"github.com/codepr/narwhal/pipeline"
)

const (
	historyFile = "warm-history.json"
	// historyPrecision is how much the stored time of a key's latest use may lag. It limits the writes of a busy node.
	historyPrecision = time.Minute
)

// historyEntry is the stored form of a usage.
type historyEntry struct {
	Job     *pipeline.Job `json:"job"` // only the limits, and the fields that KeyOf reads
	Objects string        `json:"objects,omitempty"`
	Mirrors string        `json:"mirrors,omitempty"`
	Engine  bool          `json:"engine,omitempty"`
	At      time.Time     `json:"at"`
	Jobs    int           `json:"jobs"`
}

// Resume reads the history of an earlier process and starts the pool's loop. It must be called before the first
// RecordUse.
func (p *Pool) Resume(ctx context.Context) {
	if p.cfg.PerKey == 0 || p.cfg.HistoryDir == "" || !p.loadHistory() {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.start(ctx)
}

// loadHistory adds the stored uses to the pool. It reports whether there is a history.
func (p *Pool) loadHistory() bool {
	var entries []historyEntry
	data, err := os.ReadFile(filepath.Join(p.cfg.HistoryDir, historyFile))
	if err == nil {
		err = json.Unmarshal(data, &entries)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			p.cfg.Log.Warn("cannot read the history of warm containers; starting a new one", "error", err)
		}
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range entries {
		if e.Job != nil {
			key := KeyOf(e.Job)
			key.Objects, key.Mirrors = e.Objects, e.Mirrors
			key.Engine = e.Engine
			p.uses[key] = usage{at: e.At, job: e.Job, jobs: e.Jobs}
		}
	}
	return true
}

// saveHistory stores the pool's uses if they have changed.
func (p *Pool) saveHistory() {
	entries, changed := p.takeHistory()
	if !changed || p.cfg.HistoryDir == "" {
		return
	}
	data, err := json.Marshal(entries)
	if err == nil {
		err = atomicfile.Write(filepath.Join(p.cfg.HistoryDir, historyFile), data)
	}
	if err != nil {
		p.cfg.Log.Warn("cannot store the history of warm containers", "error", err)
	}
}

// takeHistory returns the uses to store, and whether they have changed since the previous call.
func (p *Pool) takeHistory() (entries []historyEntry, changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.unsaved {
		return nil, false
	}
	p.unsaved = false
	for key, u := range p.uses {
		entries = append(entries,
			historyEntry{Job: u.job, Objects: key.Objects, Mirrors: key.Mirrors, Engine: key.Engine, At: u.at, Jobs: u.jobs})
	}
	return entries, true
}
