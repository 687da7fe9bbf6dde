package glob

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Search is a search for the files that match a list.
type Search struct {
	List
	FollowLinks bool
	// Skip reports whether to omit a path, and everything below it.
	Skip func(path string) bool
	// Found is called for each match that is not a directory.
	Found func(path string) error
	// StatError is called if a path cannot be examined. If it returns nil, the search continues.
	StatError func(error) error
}

// Run searches. It returns the first error.
func (s *Search) Run(ctx context.Context) error {
	for _, root := range s.Roots() {
		if err := s.visit(ctx, root, false, nil); err != nil {
			return err
		}
	}
	return nil
}

// visit searches at and below a path. isFile is true if its directory lists it as a regular file. parents holds the
// directories above it.
func (s *Search) visit(ctx context.Context, path string, isFile bool, parents []fs.FileInfo) error {
	matches, below := s.test(path)
	if ctx.Err() != nil || !matches && !below || s.Skip(path) {
		return context.Cause(ctx)
	}

	if !isFile {
		info, err := s.stat(path)
		if err != nil {
			return s.StatError(err)
		}
		if info.IsDir() {
			return s.visitDir(ctx, path, info, parents)
		}
	}

	if !matches {
		return nil
	}
	return s.Found(path)
}

func (s *Search) stat(path string) (fs.FileInfo, error) {
	if s.FollowLinks {
		return os.Stat(path)
	}
	return os.Lstat(path)
}

func (s *Search) visitDir(ctx context.Context, path string, info fs.FileInfo, parents []fs.FileInfo) error {
	if slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }) {
		return nil
	}

	children, err := os.ReadDir(path)
	for i := 0; i < len(children) && err == nil; i++ {
		err = s.visit(ctx, filepath.Join(path, children[i].Name()), children[i].Type().IsRegular(), append(parents, info))
	}
	return err
}
