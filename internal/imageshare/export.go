package imageshare

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/image"

	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// maxExports limits the images that a node sends at the same time, and so its temporary files.
	maxExports = 2
	// spareSpace is the disk space in bytes that an export must leave free.
	spareSpace = 1 << 30
)

// exports holds the images that are being sent. Nodes that request an image at the same time share one export.
type exports struct {
	slots chan struct{} // has an element for each open file

	mu   sync.Mutex
	byID map[string]*export
}

// export is the output of `docker save` for one image. It is stored because the list of layers is at its end.
type export struct {
	users int // guarded by exports.mu

	ready chan struct{} // closed when the remaining fields are set
	file  *os.File      // has no name, so a crash leaves nothing on disk
	blobs []blob
	err   error
}

// serveBlobs sends an image's blobs as a compressed tar archive, without the lowest skip layers.
func (s *Sharer) serveBlobs(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("id")
	skip, err := strconv.Atoi(r.URL.Query().Get("skip"))
	if !isDigest(id) || err != nil || skip < 0 {
		http.Error(w, "want an image ID in id, and a number of layers in skip", http.StatusBadRequest)
		return
	}
	found, err := s.cfg.Engine.ImageInspect(r.Context(), id)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	deadline := time.Now().Add(transferTimeout(found.Size))
	ctx, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	e, release := s.openExport(ctx, &found.InspectResponse)
	defer release()
	if e.err != nil {
		s.cfg.Log.Warn("cannot export image for another node", "image", found.RepoDigests, "error", e.err)
		http.Error(w, e.err.Error(), http.StatusServiceUnavailable)
		return
	}
	// A frozen receiver must not keep the export open. The error only says that w has no deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(deadline)
	w.Header().Set("Content-Type", "application/zstd")
	if err := sendBlobs(w, e.file, e.blobs, skip); err != nil { // the receiver gets a truncated stream
		s.cfg.Log.Warn("cannot send image to another node", "image", found.RepoDigests, "error", err)
	}
}

// openExport returns the image's export, which the first caller creates. The caller must call release.
func (s *Sharer) openExport(ctx context.Context, found *image.InspectResponse) (e *export, release func()) {
	all := &s.exports
	all.mu.Lock()
	e, exists := all.byID[found.ID]
	if !exists {
		e = &export{ready: make(chan struct{})}
		all.byID[found.ID] = e
	}
	e.users++
	all.mu.Unlock()
	if !exists {
		e.err = s.save(ctx, e, found)
		close(e.ready)
	}
	<-e.ready
	return e, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if e.users--; e.users > 0 {
			return
		}
		delete(all.byID, found.ID)
		if e.file != nil {
			_ = e.file.Close()
			<-all.slots
		}
	}
}

// save fills an export. If it sets e.file, the export has a slot.
func (s *Sharer) save(ctx context.Context, e *export, found *image.InspectResponse) error {
	kind, err := s.cfg.Kind(ctx)
	if err != nil {
		return err
	}
	select {
	case s.exports.slots <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("wait for other exports: %w", ctx.Err())
	}
	// The classic image store makes a temporary copy of its own, usually on the same disk.
	if e.file, err = createUnnamed(s.cfg.Dir, 2*found.Size+spareSpace); err != nil {
		<-s.exports.slots
		return err
	}
	saved, err := s.cfg.Engine.ImageSave(ctx, []string{found.ID})
	if err != nil {
		return fmt.Errorf("save image: %w", err)
	}
	defer func() { _ = saved.Close() }()
	size, err := io.Copy(e.file, saved)
	if err != nil {
		return fmt.Errorf("save image: %w", err)
	}
	e.blobs, err = findBlobs(io.NewSectionReader(e.file, 0, size), kind, found.ID, found.RootFS.Layers)
	return err
}

// createUnnamed creates a file in dir and deletes its name. It fails if the disk has fewer than need bytes free.
func createUnnamed(dir string, need int64) (*os.File, error) {
	file, err := os.CreateTemp(dir, ".image-export-")
	if err != nil {
		return nil, err
	}
	var disk syscall.Statfs_t
	if err = os.Remove(file.Name()); err == nil {
		err = syscall.Fstatfs(int(file.Fd()), &disk)
	}
	if free := int64(disk.Bavail) * int64(disk.Bsize); err == nil && free < need {
		err = fmt.Errorf("the export needs %s of free disk space, but there are %s",
			display.Bytes(need), display.Bytes(free))
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}
