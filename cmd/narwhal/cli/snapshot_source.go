//go:build linux

package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/snapshot"
)

// snapshotSource holds the flags that locate and decrypt a snapshot.
type snapshotSource struct {
	passphrase passphrase
	from       string
}

func (s *snapshotSource) register(cmd *cobra.Command) {
	s.passphrase.register(cmd)
	cmd.Flags().StringVar(&s.from, "from", "", "read a scheduled backup from this directory or bucket `URL`; FILE is "+
		`then its name, or "latest"`)
}

// read passes the decrypted content of a snapshot to use. The header is zero for a download from the API, which is not
// encrypted. If the command is interrupted, reading fails.
func (s *snapshotSource) read(cmd *cobra.Command, name string, use func(snapshot.Header, io.Reader) error) error {
	var err error
	if s.from == "" {
		err = s.readFile(cmd, name, use)
	} else {
		err = s.readScheduled(cmd, name, use)
	}
	if err != nil {
		return cmp.Or(cmd.Context().Err(), err)
	}
	return nil
}

func (s *snapshotSource) readFile(cmd *cobra.Command, path string, use func(snapshot.Header, io.Reader) error) error {
	if strings.Contains(path, "://") { // not shown, because a URL can contain a secret
		return fmt.Errorf("open snapshot: FILE is a URL; use `%s latest --from URL`", cmd.CommandPath())
	}
	f, err := backup.OpenFile(cmd.Context(), path)
	if err != nil {
		return fmt.Errorf("open snapshot: %w", err)
	}
	defer func() { _ = f.Close() }()
	file := bufio.NewReader(f)
	if first, err := file.Peek(1); err == nil && first[0]>>5 == cborMap {
		return use(snapshot.Header{}, file)
	}
	phrase, err := s.passphrase.read(cmd, "passphrase: ")
	if err != nil {
		return err
	}
	return decryptSnapshot(path, file, phrase, use)
}

// cborMap is the major type with which a state starts. An encrypted snapshot starts with text.
const cborMap = 5

func (s *snapshotSource) readScheduled(cmd *cobra.Command, name string, use func(snapshot.Header, io.Reader) error) error {
	ctx := cmd.Context()
	store, err := openBackups(ctx, s.from)
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer func() { _ = store.Close() }()
	if name == "latest" {
		if name, err = latestBackup(ctx, store); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "narwhal: reading %s\n", name)
	}
	phrase, err := s.passphrase.read(cmd, "passphrase: ") // first, because an idle download times out
	if err != nil {
		return err
	}
	f, err := store.Get(ctx, name)
	if err != nil {
		return fmt.Errorf("open snapshot: %w", err)
	}
	defer func() { _ = f.Close() }()
	return decryptSnapshot(name, f, phrase, use)
}

func decryptSnapshot(name string, file io.Reader, p phrase, use func(snapshot.Header, io.Reader) error) error {
	header, stream, err := p.open(file)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer func() { _ = stream.Close() }()
	return use(header, stream)
}

// openBackups opens a directory, or a bucket if location is a URL.
func openBackups(ctx context.Context, location string) (destination.Store, error) {
	if strings.Contains(location, "://") {
		return bucket.OpenBackups(ctx, location)
	}
	return backup.Dir{Path: location}, nil
}

func latestBackup(ctx context.Context, store destination.Store) (string, error) {
	entries, err := backup.List(ctx, store)
	switch {
	case err != nil:
		return "", err
	case len(entries) == 0:
		return "", fmt.Errorf("%s has no scheduled backups; use the nodes' --backup-dir or --blob-bucket, with its query", store)
	case slices.ContainsFunc(entries, func(e backup.Entry) bool { return e.ClusterID != entries[0].ClusterID }):
		return "", fmt.Errorf("%s has backups of several clusters; give a name from `narwhal snapshot list`", store)
	case len(entries) > 1 && time.Until(entries[0].SavedAt) > 5*time.Minute:
		return "", fmt.Errorf("%s in %s is dated in the future, so it may not be the latest backup; "+
			"check this host's clock, or give a name from `narwhal snapshot list`", entries[0].Name, store)
	}
	return entries[0].Name, nil
}
