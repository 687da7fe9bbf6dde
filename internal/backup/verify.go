package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/codepr/narwhal/snapshot"
)

const verifyPrefix = "narwhal-verify-"

// Verify restores a backup into a new directory under tempDir, and deletes that directory. It returns an error if a
// restore into an empty data directory would fail, or would not decrypt every secret. The report is nil if the backup
// cannot be read.
func Verify(ctx context.Context, header snapshot.Header, stream io.Reader, tempDir string) (_ *Report, err error) {
	removeAbandoned(tempDir)
	dir, err := os.MkdirTemp(tempDir, verifyPrefix) // mode 0700
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a directory with room for the restored data", err)
	}
	lock, err := lockDir(dir, syscall.LOCK_EX)
	if err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir), lock.Close()) }()

	_, report, err := Restore(ctx, header, stream, RestoreOptions{
		DataDir: filepath.Join(dir, "data"), AcceptLostSecrets: true, Log: slog.New(slog.DiscardHandler),
	})
	var lost *LostBuildsError
	switch {
	case errors.As(err, &lost):
		return &report, lost
	case errors.Is(err, syscall.ENOSPC):
		return nil, fmt.Errorf("%w; set TMPDIR to a directory with room for the restored data", err)
	case err != nil:
		return nil, err
	case len(report.Undecryptable) > 0 && header.Keys == nil:
		return &report, ErrNoKeys
	case len(report.Undecryptable) > 0:
		return &report, fmt.Errorf("the snapshot's keys do not decrypt %s; set these again and save a new snapshot",
			report.DescribeUndecryptable())
	}
	return &report, nil
}

func lockDir(dir string, how int) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), how); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), f.Close())
	}
	return f, nil
}

// removeAbandoned deletes the directories of calls of Verify whose processes were killed. A running call locks its
// directory before it writes to it. Errors are ignored, because the directories may belong to other users.
func removeAbandoned(tempDir string) {
	entries, _ := os.ReadDir(tempDir)
	for _, entry := range entries {
		dir := filepath.Join(tempDir, entry.Name())
		if number, ok := strings.CutPrefix(entry.Name(), verifyPrefix); !ok || strings.Trim(number, "0123456789") != "" {
			continue
		}
		lock, err := lockDir(dir, syscall.LOCK_EX|syscall.LOCK_NB)
		if err != nil {
			continue
		}
		if names, _ := lock.Readdirnames(2); len(names) == 1 && names[0] == "data" {
			_ = os.RemoveAll(dir)
		}
		_ = lock.Close()
	}
}
