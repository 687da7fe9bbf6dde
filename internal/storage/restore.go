package storage

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
)

// RestoreBackup stores the files that WriteBackup wrote in the data directory dir. It evicts nothing. The summary is
// nil if the backup has no files.
func RestoreBackup(ctx context.Context, r io.Reader, dir string, log *slog.Logger) (*BackupSummary, error) {
	stores := make(map[fsm.BlobKind]*blob.Store)
	for kind, cfg := range map[fsm.BlobKind]blob.Config{
		fsm.BlobLog:     {Dir: filepath.Join(dir, logDir), Suffix: logSuffix, Budget: math.MaxInt64},
		fsm.BlobArchive: {Dir: filepath.Join(dir, archiveDir), Budget: math.MaxInt64},
	} {
		var err error
		if stores[kind], err = blob.Open(cfg, log); err != nil {
			return nil, err
		}
	}
	bundles, err := bundle.Open(bundle.Config{Dir: filepath.Join(dir, bundleDir), Budget: math.MaxInt64}, log)
	if err != nil {
		return nil, err
	}
	stores[fsm.BlobBundle] = bundles.Store
	return readBackup(r, func(kind fsm.BlobKind, file io.Reader) (string, error) {
		digest, _, err := stores[kind].Put(ctx, file, math.MaxInt64-1) // --log-limit has no upper bound
		return digest, err
	})
}

// VerifyBackup is like RestoreBackup, but only checks the files.
func VerifyBackup(r io.Reader) (*BackupSummary, error) {
	return readBackup(r, func(_ fsm.BlobKind, file io.Reader) (string, error) {
		sum := sha256.New()
		_, err := io.Copy(sum, file)
		return hex.EncodeToString(sum.Sum(nil)), err
	})
}

// readBackup passes each file to consume, and reads r to its end. It never uses an entry's name as a path.
func readBackup(r io.Reader, consume func(fsm.BlobKind, io.Reader) (digest string, err error)) (*BackupSummary, error) {
	archive := tar.NewReader(r)
	for files := 0; ; files++ {
		entry, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && files == 0:
			return nil, nil //nolint:nilnil // a backup without files
		case err != nil:
			return nil, fmt.Errorf("read the snapshot's logs and artifacts after %d files: %w", files, err)
		case entry.Name == summaryEntry:
			var summary BackupSummary
			if err := json.NewDecoder(archive).Decode(&summary); err != nil {
				return nil, fmt.Errorf("read the summary of the snapshot's logs and artifacts: %w", err)
			}
			_, err := io.Copy(io.Discard, r) // a snapshot's reader detects truncation only at its end
			return &summary, err
		}
		name, want, _ := strings.Cut(entry.Name, "/")
		kind, digest := fsm.BlobKind(name), ""
		if kind == fsm.BlobLog || kind == fsm.BlobArchive || kind == fsm.BlobBundle {
			digest, err = consume(kind, archive)
		}
		if err == nil && (digest == "" || digest != want) {
			err = errors.New("it is damaged; use another snapshot")
		}
		if err != nil {
			return nil, fmt.Errorf("read %.80q from the snapshot: %w", entry.Name, err)
		}
	}
}
