// Package destination defines where scheduled backups are stored. Package bucket implements it for object stores, and
// package backup for directories.
//
// Invariant: a file appears under its name only when it is whole.
package destination

import (
	"context"
	"io"
)

// Store is a flat set of files.
type Store interface {
	// Put stores the content of r. If reading r fails, it stores nothing. After a crash, a temporary file with the name
	// NAME.HEX.tmp may remain.
	Put(ctx context.Context, name string, r io.Reader) error
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	List(ctx context.Context) ([]File, error)
	// Delete does not fail if the file is missing.
	Delete(ctx context.Context, name string) error
	Close() error
	// String returns the location. It contains no secret.
	String() string
}

// File is a file in a Store.
type File struct {
	Name string
	Size int64 // bytes
}
