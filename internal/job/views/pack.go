package views

// This file has the recipe for the packs of the build cache.

import (
	"context"
	"io"
	"os"

	"github.com/codepr/narwhal/internal/job/buildcache/packstore"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// UnpackPack has the result of packstore.Unpack for the staged pack in file. It creates dir.
func (r *Restorer) UnpackPack(ctx context.Context, file, dir string) error {
	_, err := r.restore(ctx, file, channel.Recipe{Pack: true, Root: dir})
	return err
}

// unpackPack returns only the pack's directory as an entry.
func unpackPack(ctx context.Context, file *os.File, r unpackRequest) (entries []string, err error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}

	dir := r.Recipe.Root
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return []string{dir}, packstore.Unpack(ctx, io.NewSectionReader(file, 0, info.Size()), dir, r.Limit)
}
