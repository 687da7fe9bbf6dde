package imagestore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

const (
	recordsFile = "images.json"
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

// records holds the records of the engine's images, by image ID. The credentials that were accepted for each
// image are kept only in memory.
type records struct {
	path string // empty means in memory only

	mu       sync.Mutex
	images   map[string]imageRecord
	accepted map[string]map[credentialHash]bool
	held     map[string]int // number of holds by attempts whose containers do not exist yet
}

// openRecords reads the image records in dir. If the file is corrupt, it starts with no records, so narwhal treats no
// existing image as its own.
func openRecords(dir string) (*records, error) {
	r := &records{images: make(map[string]imageRecord),
		accepted: make(map[string]map[credentialHash]bool), held: make(map[string]int)}
	if dir == "" {
		return r, nil
	}
	r.path = filepath.Join(dir, recordsFile)
	data, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read image records: %w", err)
	}
	if json.Unmarshal(data, &r.images) != nil || r.images == nil {
		r.images = make(map[string]imageRecord)
	}
	return r, nil
}

// allows reports whether a job with the given credentials may use the image.
func (r *records) allows(id string, creds credentialHash) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.images[id].Private || r.accepted[id][creds]
}

// markUsed records the use of an image, even one that narwhal did not pull.
func (r *records) markUsed(id string, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	entry := r.images[id]
	if at.Sub(entry.Used) < usageWriteInterval {
		return
	}
	entry.Used = at
	r.images[id] = entry
	_ = r.write() // on error, the next write includes this change
}

// add records an image that was pulled with the given credentials.
func (r *records) add(id string, entry imageRecord, creds credentialHash) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	old, known := r.images[id]
	entry.Pulled = entry.Pulled || old.Pulled
	// An image that was ever available without credentials stays public.
	entry.Private = entry.Private && (old.Private || !known && entry.Pulled)
	for _, name := range old.Names {
		if !slices.Contains(entry.Names, name) {
			entry.Names = append(entry.Names, name)
		}
	}
	r.images[id] = entry
	if r.accepted[id] == nil {
		r.accepted[id] = make(map[credentialHash]bool)
	}
	r.accepted[id][creds] = true
	return r.write()
}

// addIfUnknown records an image unless it already has a record.
func (r *records) addIfUnknown(id string, entry imageRecord) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.images[id]; known {
		return nil
	}
	r.images[id] = entry
	return r.write()
}

// write stores the records durably. A pull is removed from pullIntents only after its image's record is on disk.
func (r *records) write() error {
	if r.path == "" {
		return nil
	}
	data, err := json.Marshal(r.images)
	if err != nil {
		return fmt.Errorf("write image records: %w", err)
	}
	if err := atomicfile.Write(r.path, data); err != nil {
		return fmt.Errorf("write image records: %w", err)
	}
	return nil
}

// Hold protects images from Evict until Release is called. It covers the time before their containers exist.
type Hold struct {
	records *records
	ids     []string
}

// Hold returns an empty hold.
func (s *Store) Hold() *Hold { return &Hold{records: s.records} }

func (h *Hold) add(id string) {
	h.records.mu.Lock()
	defer h.records.mu.Unlock()
	h.records.held[id]++
	h.ids = append(h.ids, id)
}

// Release allows the images to be evicted again.
func (h *Hold) Release() {
	h.records.mu.Lock()
	defer h.records.mu.Unlock()
	for _, id := range h.ids {
		if h.records.held[id]--; h.records.held[id] == 0 {
			delete(h.records.held, id)
		}
	}
	h.ids = nil
}

// candidate is an image that Evict may remove.
type candidate struct {
	id string
	imageRecord
}

// candidates returns the images that narwhal pulled or built, least recently used first. It omits the base images of
// package images, which the engine cannot remove before those.
func (r *records) candidates() []candidate {
	r.mu.Lock()
	defer r.mu.Unlock()
	bases := make(map[string]bool)
	for _, entry := range r.images {
		if entry.Packages != nil {
			bases[entry.Packages.Base] = true
		}
	}
	var list []candidate
	for id, entry := range r.images {
		if entry.Pulled && !bases[id] {
			list = append(list, candidate{id, entry})
		}
	}
	slices.SortFunc(list, func(a, b candidate) int { return a.Used.Compare(b.Used) })
	return list
}

func (r *records) has(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.images[id]
	return known
}

// wasPulledAs reports whether narwhal has pulled the image under a name.
func (r *records) wasPulledAs(id, name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return candidate{id, r.images[id]}.hasName(name)
}

func (r *records) isHeld(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held[id] > 0
}

func (r *records) drop(id string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.images, id)
	delete(r.accepted, id)
	return r.write()
}

// withPackageKey returns the IDs of the package images that have a key and were created after the given time.
func (r *records) withPackageKey(key string, after time.Time) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, entry := range r.images {
		if p := entry.Packages; p != nil && p.Key == key && p.Created.After(after) {
			ids = append(ids, id)
		}
	}
	return ids
}
