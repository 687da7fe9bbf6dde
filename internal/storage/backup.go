package storage

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// In a backup with files, the history is followed by a tar archive. It has an entry KIND/DIGEST for each log,
// artifact archive and bundle, and ends with the entry summaryEntry, which holds a BackupSummary as JSON.
const summaryEntry = "summary.json"

// BackupSummary counts the logs, artifact archives and bundles of a backup.
type BackupSummary struct {
	Files       int   `json:"files"`
	Bytes       int64 `json:"bytes"`
	Evicted     int   `json:"evicted"`     // omitted because no node has them any more
	Unreachable int   `json:"unreachable"` // omitted because their holders did not respond
	Unsealed    int   `json:"unsealed"`    // logs that are omitted because their jobs had just ended
}

// WriteBackup writes the logs, artifacts and bundles of a state's builds to w. It does not add the files of other nodes
// to this node's stores, because that could evict replicas.
func (s *Storage) WriteBackup(ctx context.Context, w io.Writer, state *fsm.State) error {
	buffer, err := os.CreateTemp(s.dir, "backup-")
	if err != nil {
		return err
	}
	defer func() { _ = buffer.Close() }()
	if err := os.Remove(buffer.Name()); err != nil { // so that a crash leaves nothing behind
		return err
	}
	summary := BackupSummary{Unsealed: history.ExpectedSeals(state, state.Now())}
	archive, view, stores := tar.NewWriter(w), s.History.View(ctx, state), s.stores()
	for kind, b := range s.backupBlobs(view, state) {
		// An archived build still lists the holders that have left. They will not return with the file.
		b.Holders = slices.DeleteFunc(slices.Clone(b.Holders), func(id fsm.NodeID) bool {
			_, registered := state.Node(id)
			return !registered && !id.IsBucket()
		})
		size, err := stores[kind].readVerified(ctx, b, stores[kind].otherHolders(), buffer)
		switch {
		case errors.Is(err, blob.ErrGone):
			summary.Evicted++
			continue
		case errors.Is(err, blob.ErrUnreachable):
			summary.Unreachable++
			continue
		case err != nil:
			return err
		}
		if err := writeEntry(archive, string(kind)+"/"+b.Digest, io.NewSectionReader(buffer, 0, size)); err != nil {
			return err
		}
		summary.Files, summary.Bytes = summary.Files+1, summary.Bytes+size
	}
	if err := view.Err(); err != nil {
		return err
	}
	return writeSummary(archive, summary)
}

// backupBlobs yields the logs, the unexpired artifacts and the bundles of all builds. Reading a blob counts as a use, so
// they come oldest first, which keeps the oldest first in line for eviction.
func (s *Storage) backupBlobs(view *history.View, state *fsm.State) iter.Seq2[fsm.BlobKind, fsm.Blob] {
	return func(yield func(fsm.BlobKind, fsm.Blob) bool) {
		// A release that supports only older state versions rejects a backup with bundles.
		shared := map[fsm.BlobKind]bool{fsm.BlobArchive: true, fsm.BlobBundle: state.SupportsBundleBases()}
		seen := make(map[string]bool) // builds can share these files, and they can be large
		visit := func(kind fsm.BlobKind, b fsm.Blob) bool {
			if shared[kind] && !seen[string(kind)+b.Digest] {
				seen[string(kind)+b.Digest] = true
				return yield(kind, b)
			}
			return kind != fsm.BlobLog || yield(kind, b)
		}
		for ref, b := range archivedBlobs(view, history.BlobFilter{}, s.cfg.Logs.Retention) {
			if !visit(ref.Kind, b) {
				return
			}
		}
		var kinds []fsm.BlobKind
		var blobs []fsm.Blob
		for ref, b := range state.Blobs() {
			if !expired(state, ref, s.cfg.Logs.Retention, time.Now()) {
				kinds, blobs = append(kinds, ref.Kind), append(blobs, b)
			}
		}
		for i, b := range slices.Backward(blobs) {
			if !visit(kinds[i], b) {
				return
			}
		}
	}
}

// readVerified writes a blob to the start of buffer and returns its size. It tries this node, the holders and then the
// other places. It returns blob.ErrUnreachable if one of the holders could not be asked, and otherwise blob.ErrGone if
// none has it.
func (s Store) readVerified(ctx context.Context, b fsm.Blob, others []fsm.NodeID, buffer *os.File) (int64, error) {
	failure := blob.ErrGone
	sources := slices.Concat([]fsm.NodeID{s.self}, b.Holders, others)
	for i, source := range sources {
		if slices.Index(sources, source) < i {
			continue
		}
		size, err := int64(0), blob.ErrUnreachable
		if source == s.self || slices.Contains(others, source) { // do not wait for each file of an offline node
			size, err = s.readFrom(ctx, source, b, buffer)
		}
		var local *os.PathError
		switch {
		case err == nil:
			return size, nil
		case ctx.Err() != nil, errors.As(err, &local) && local.Path == buffer.Name():
			return 0, errors.Join(ctx.Err(), fmt.Errorf("buffer %s %s: %w", s.kind, b.Digest, err))
		case !errors.Is(err, blob.ErrNotFound) && !errors.Is(err, blob.ErrCorrupt) && slices.Contains(b.Holders, source):
			failure = blob.ErrUnreachable
		}
	}
	return 0, failure
}

func (s Store) readFrom(ctx context.Context, source fsm.NodeID, b fsm.Blob, buffer *os.File) (size int64, err error) {
	var from io.ReadCloser
	if source == s.self {
		from, _, err = s.Open(b.Digest)
	} else {
		from, err = s.download(ctx, source, b.Digest)
	}
	if err != nil {
		return 0, err
	}
	defer func() { _ = from.Close() }()
	sum, limit := sha256.New(), cmp.Or(b.Size, MaxArchiveSize) // the size of a bundle is not recorded
	size, err = io.Copy(io.MultiWriter(io.NewOffsetWriter(buffer, 0), sum), io.LimitReader(from, limit+1))
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != b.Digest {
		err = blob.ErrCorrupt
	}
	return size, err
}

func writeEntry(archive *tar.Writer, name string, content *io.SectionReader) error {
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: content.Size()}); err != nil {
		return err
	}
	_, err := io.Copy(archive, content)
	return err
}

func writeSummary(archive *tar.Writer, summary BackupSummary) error {
	data, err := json.Marshal(summary)
	if err != nil {
		return err
	}
	if err := writeEntry(archive, summaryEntry, io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))); err != nil {
		return err
	}
	return archive.Close()
}
