package archive

import "errors"

var (
	// ErrTooLarge is returned when the size or number of files exceeds a limit.
	ErrTooLarge = errors.New("too large")
	// ErrUnsafe is returned for an entry that Pack would never write: one that escapes the destination, is a special
	// file, or conflicts with another entry.
	ErrUnsafe = errors.New("unsafe archive")
	// ErrCorrupt is returned when the data is not a complete, valid archive.
	ErrCorrupt = errors.New("corrupt archive")
	// ErrPath is returned for an invalid path or pattern.
	ErrPath = errors.New("invalid path")
	// ErrOutsideLink is returned when a path to pack leads out of its root through a symbolic link.
	ErrOutsideLink = errors.New("symbolic link that leads out of the workspace")
	// ErrNotFound is returned when an archive does not contain the requested file.
	ErrNotFound = errors.New("no such file in the archive")
)
