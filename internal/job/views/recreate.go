package views

// This file replaces the few entries of a view that would not behave like unpacked ones.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/filetree"
)

// copyDeep replaces the entries that the overlay could not rename with copies.
func copyDeep(names []string, parts []part) error {
	for _, name := range names {
		p, rest, err := partOf(name, parts)
		if err != nil {
			return err
		}

		path := filepath.Join(p.from, rest)
		if err := replace(path, func(temporary string) error { return filetree.Copy(path, temporary) }); err != nil {
			return err
		}
	}
	return nil
}

// partOf splits a path in the tree into its part and the rest.
func partOf(name string, parts []part) (p part, rest string, err error) {
	number, rest, _ := strings.Cut(name, "/")
	i, err := strconv.Atoi(number)
	if err != nil || i < 0 || i >= len(parts) {
		return p, "", fmt.Errorf("the tree has no part %q", number)
	}
	return parts[i], rest, nil
}

// relink creates a group of hard links again, because the overlay would separate them when the job changes one.
func relink(group []string, parts []part) error {
	var first string
	for _, name := range group {
		p, rest, err := partOf(name, parts)
		if err != nil {
			return err
		}

		path := filepath.Join(p.to, rest)
		if first == "" {
			first = path
			continue
		}
		if err := replace(path, func(temporary string) error { return os.Link(first, temporary) }); err != nil {
			return err
		}
	}
	return nil
}

// replace replaces an entry with the one that create puts at a temporary path. It keeps the parent's mode and time.
func replace(path string, create func(temporary string) error) (err error) {
	dir := filepath.Dir(path)
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if info.Mode()&0o200 == 0 {
		if err := os.Chmod(dir, 0o700); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.Chmod(dir, info.Mode())) }()
	}

	temporary := filepath.Join(dir, ".narwhal-new")
	if err := create(temporary); err != nil {
		return err
	}

	// A rename would not replace a directory, or another name of the same file.
	if err := removeAll(path); err != nil {
		return err
	}
	return errors.Join(os.Rename(temporary, path), os.Chtimes(dir, time.Time{}, info.ModTime()))
}

// removeAll also removes read-only directories.
func removeAll(path string) error {
	err := filepath.WalkDir(path, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		return os.Chmod(path, 0o700)
	})
	return errors.Join(err, os.RemoveAll(path))
}
