package executor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/image"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

const (
	storeFile = "images.json"
	// usageWriteInterval is the minimum time between two updates of an image's time of last use.
	usageWriteInterval = time.Minute
)

// imageRecord is narwhal's metadata for an image. The engine records neither when an image was last used nor who
// pulled it.
type imageRecord struct {
	Names   []string  `json:"names,omitempty"`   // as requested by jobs
	Pulled  bool      `json:"pulled,omitempty"`  // narwhal pulled or built it; it was not present before
	Private bool      `json:"private,omitempty"` // it was pulled with credentials
	Used    time.Time `json:"used"`

	Packages *packageRecord `json:"packages,omitempty"` // nil unless it is a package image
}

// imageStore holds the records of the engine's images, by image ID. The credentials that were accepted for each
// image are kept only in memory.
type imageStore struct {
	path string // empty means in memory only

	mu       sync.Mutex
	images   map[string]imageRecord
	accepted map[string]map[credentialHash]bool
	held     map[string]int // number of holds by attempts whose containers do not exist yet
}

// openStore reads the image records in dir. If the file is corrupt, it starts with no records, so narwhal treats no
// existing image as its own.
func openStore(dir string) (*imageStore, error) {
	s := &imageStore{images: make(map[string]imageRecord),
		accepted: make(map[string]map[credentialHash]bool), held: make(map[string]int)}
	if dir == "" {
		return s, nil
	}
	s.path = filepath.Join(dir, storeFile)
	data, err := os.ReadFile(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read image records: %w", err)
	}
	if json.Unmarshal(data, &s.images) != nil || s.images == nil {
		s.images = make(map[string]imageRecord)
	}
	return s, nil
}

// allows reports whether a job with the given credentials may use the image.
func (s *imageStore) allows(id string, creds credentialHash) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.images[id].Private || s.accepted[id][creds]
}

// markUsed records the use of an image, even one that narwhal did not pull.
func (s *imageStore) markUsed(id string, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.images[id]
	if at.Sub(entry.Used) < usageWriteInterval {
		return
	}
	entry.Used = at
	s.images[id] = entry
	_ = s.write() // on error, the next write includes this change
}

// add records an image that was pulled with the given credentials.
func (s *imageStore) add(id string, entry imageRecord, creds credentialHash) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, known := s.images[id]
	entry.Pulled = entry.Pulled || old.Pulled
	// An image that was ever available without credentials stays public.
	entry.Private = entry.Private && (old.Private || !known && entry.Pulled)
	for _, name := range old.Names {
		if !slices.Contains(entry.Names, name) {
			entry.Names = append(entry.Names, name)
		}
	}
	s.images[id] = entry
	if s.accepted[id] == nil {
		s.accepted[id] = make(map[credentialHash]bool)
	}
	s.accepted[id][creds] = true
	return s.write()
}

// addIfUnknown records an image unless it already has a record.
func (s *imageStore) addIfUnknown(id string, entry imageRecord) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.images[id]; known {
		return nil
	}
	s.images[id] = entry
	return s.write()
}

// write stores the records durably. A pull is removed from pullIntents only after its image's record is on disk.
func (s *imageStore) write() error {
	if s.path == "" {
		return nil
	}
	data, err := json.Marshal(s.images)
	if err != nil {
		return fmt.Errorf("write image records: %w", err)
	}
	if err := atomicfile.Write(s.path, data); err != nil {
		return fmt.Errorf("write image records: %w", err)
	}
	return nil
}

// imageHold protects images from Tidy until release is called. It covers the time before their containers exist.
type imageHold struct {
	store *imageStore
	ids   []string
}

func (s *imageStore) hold() *imageHold { return &imageHold{store: s} }

func (h *imageHold) add(id string) {
	h.store.mu.Lock()
	defer h.store.mu.Unlock()
	h.store.held[id]++
	h.ids = append(h.ids, id)
}

func (h *imageHold) release() {
	h.store.mu.Lock()
	defer h.store.mu.Unlock()
	for _, id := range h.ids {
		if h.store.held[id]--; h.store.held[id] == 0 {
			delete(h.store.held, id)
		}
	}
	h.ids = nil
}

// candidate is an image that Tidy may remove.
type candidate struct {
	id string
	imageRecord
}

// candidates returns the images that narwhal pulled or built, least recently used first. It omits the base images of
// package images, which the engine cannot remove before those.
func (s *imageStore) candidates() []candidate {
	s.mu.Lock()
	defer s.mu.Unlock()
	bases := make(map[string]bool)
	for _, entry := range s.images {
		if entry.Packages != nil {
			bases[entry.Packages.Base] = true
		}
	}
	var list []candidate
	for id, entry := range s.images {
		if entry.Pulled && !bases[id] {
			list = append(list, candidate{id, entry})
		}
	}
	slices.SortFunc(list, func(a, b candidate) int { return a.Used.Compare(b.Used) })
	return list
}

func (s *imageStore) has(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.images[id]
	return known
}

func (s *imageStore) isHeld(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[id] > 0
}

func (s *imageStore) drop(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.images, id)
	delete(s.accepted, id)
	return s.write()
}

// Images returns the tags and digests of the engine's images.
func (d *Docker) Images(ctx context.Context) ([]string, error) {
	found, err := d.api.ImageList(ctx, image.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	var names []string
	for _, i := range found {
		for _, name := range slices.Concat(i.RepoTags, i.RepoDigests) {
			if !strings.HasPrefix(name, "<none>") {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
