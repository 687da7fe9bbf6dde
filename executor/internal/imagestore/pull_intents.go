package imagestore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

const intentFile = "pulls.json"

// pullIntents is a write-ahead list of pulls with credentials that are in progress, or were when narwhal exited. It
// makes an image from such a pull private even before it has a record. Images that the engine already had stay
// public.
type pullIntents struct {
	path string // empty means in memory only

	mu    sync.Mutex
	pulls map[string]pullIntent // by image name
}

type pullIntent struct {
	Before string `json:"before,omitempty"` // ID of the image that had the name before the pull
	active int    // number of pulls in progress in this process
}

// openIntents reads the list that an earlier process left. Unlike in openRecords, a corrupt file is an error, because
// ignoring it could make a private image public.
func openIntents(dir string) (*pullIntents, error) {
	s := &pullIntents{pulls: make(map[string]pullIntent)}
	if dir == "" {
		return s, nil
	}
	s.path = filepath.Join(dir, intentFile)
	data, err := os.ReadFile(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &s.pulls)
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of pulls in progress: %w; "+
			"remove private images from the engine, then delete this file", err)
	}
	if s.pulls == nil {
		s.pulls = make(map[string]pullIntent)
	}
	return s, nil
}

// begin records a pull with credentials. It must be called before the pull starts.
func (s *pullIntents) begin(name, before string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.pulls[name]
	if !known {
		p.Before = before
	}
	p.active++
	s.pulls[name] = p
	if known {
		return nil
	}
	if err := s.write(); err != nil {
		delete(s.pulls, name)
		return err
	}
	return nil
}

// end removes a pull from the list. The record of its image must already be on disk.
func (s *pullIntents) end(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pulls[name]
	if p.active--; p.active > 0 {
		s.pulls[name] = p
		return nil
	}
	delete(s.pulls, name)
	return s.write()
}

func (s *pullIntents) list() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]string, len(s.pulls))
	for name, p := range s.pulls {
		all[name] = p.Before
	}
	return all
}

func (s *pullIntents) write() error {
	if s.path == "" {
		return nil
	}
	data, err := json.Marshal(s.pulls)
	if err != nil {
		return fmt.Errorf("record pull in progress: %w", err)
	}
	if err := atomicfile.Write(s.path, data); err != nil {
		return fmt.Errorf("record pull in progress: %w", err)
	}
	return nil
}

// markPrivateImages records as private the images that came from listed pulls and have no record yet. It must be
// called after an image is looked up and before a job gets it.
func (s *Store) markPrivateImages(ctx context.Context) error {
	for name, before := range s.intents.list() {
		found, err := s.cfg.API.ImageInspect(ctx, name)
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("inspect pulled image: %w", err)
		}
		if found.ID == before {
			continue
		}
		record := imageRecord{Names: []string{name}, Pulled: true, Private: true, Used: time.Now()}
		if err := s.records.addIfUnknown(found.ID, record); err != nil {
			return err
		}
	}
	return nil
}

// pullLocks has one lock for each image name that is being pulled.
type pullLocks struct {
	mu    sync.Mutex
	names map[string]*pullLock
}

type pullLock struct {
	sync.Mutex
	users int
}

// lock waits until no other pull of the image is in progress. The caller must call unlock.
func (p *pullLocks) lock(name string) (unlock func()) {
	p.mu.Lock()
	if p.names == nil {
		p.names = make(map[string]*pullLock)
	}
	l := p.names[name]
	if l == nil {
		l = &pullLock{}
		p.names[name] = l
	}
	l.users++
	p.mu.Unlock()
	l.Lock()
	return func() {
		l.Unlock()
		p.mu.Lock()
		defer p.mu.Unlock()
		if l.users--; l.users == 0 {
			delete(p.names, name)
		}
	}
}
