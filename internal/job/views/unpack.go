package views

// This file is the process that unpacks an archive for the mounter.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"unicode/utf8"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	nobody = 65534
	// maxParts limits the renames for a cache of scattered files.
	maxParts = 500
)

// unpackRequest describes one archive.
type unpackRequest struct {
	Archive string         `json:"archive"`
	Dir     string         `json:"dir"`
	Recipe  channel.Recipe `json:"recipe"`
	Limit   int64          `json:"limit"` // bytes of all files
	// Command starts Unpack.
	Command []string `json:"command"`
}

// unpackResult has the outermost entries of an archive, or the reason why it cannot become a tree.
type unpackResult struct {
	Parts       []string `json:"parts,omitempty"`
	Unsupported string   `json:"unsupported,omitempty"`
}

// Unpack serves one request of the mounter. It makes the request's empty directory its root, and gives up its privileges.
// It then unpacks the archive at the paths that it would have in the job.
func Unpack(ctx context.Context, in io.Reader, out io.Writer) error {
	var r unpackRequest
	if err := json.NewDecoder(in).Decode(&r); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	file, err := os.Open(r.Archive)
	if err != nil {
		return err
	}
	defer file.Close()

	if err := confine(r.Dir); err != nil {
		return fmt.Errorf("drop privileges: %w", err)
	}

	var result unpackResult
	entries, err := unpackEntries(ctx, file, r)
	if err == nil {
		result.Parts, err = outermost(entries)
	}
	for _, permanent := range []error{errUnsupported, archive.ErrUnsafe, archive.ErrTooLarge, archive.ErrPath} {
		if errors.Is(err, permanent) {
			return json.NewEncoder(out).Encode(unpackResult{Unsupported: err.Error()})
		}
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(result)
}

func confine(dir string) error {
	syscall.Umask(0o022)
	return errors.Join(os.Chown(dir, nobody, nobody), syscall.Chroot(dir), os.Chdir("/"),
		syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody))
}

// unpackEntries returns the absolute paths of the archive's entries, in its order.
func unpackEntries(ctx context.Context, file *os.File, r unpackRequest) (entries []string, err error) {
	if r.Recipe.Pack {
		return unpackPack(ctx, file, r)
	}
	if r.Recipe.Client {
		return unpackClientTar(ctx, file, r.Recipe, r.Limit)
	}

	_, err = archive.Unpack(ctx, file, archive.UnpackOptions{
		Places: archive.Places{Root: r.Recipe.Root, Home: r.Recipe.Home}, Paths: r.Recipe.Paths, OutsideLinks: true,
		Limits: archive.Limits{Bytes: r.Limit}, OnEntry: func(path string) { entries = append(entries, path) },
	})
	return entries, err
}

// outermost returns the entries whose parents are not in the archive.
func outermost(entries []string) (parts []string, err error) {
	isEntry := make(map[string]bool, len(entries))
	for _, path := range entries {
		isEntry[path] = true
	}
	if len(isEntry) < len(entries) {
		return nil, unsupported("it has a path twice")
	}

	for _, path := range entries {
		parent := filepath.Dir(path)
		if isEntry[parent] && parent != path {
			continue
		}

		for ; parent != "/" && parent != "."; parent = filepath.Dir(parent) {
			if isEntry[parent] {
				return nil, unsupported("it lacks a directory between two entries")
			}
		}
		if !utf8.ValidString(path) || path == "/" || !filepath.IsAbs(path) {
			return nil, unsupported("it has an unusual path")
		}
		parts = append(parts, path)
	}

	if len(parts) > maxParts {
		return nil, unsupported("it has more than %d separate paths", maxParts)
	}
	return parts, nil
}
