//go:build !unix

package archive

import "io/fs"

const noFollow = 0

// fileID identifies a file on one host.
type fileID struct{}

// identify never reports hard links on this platform.
func identify(fs.FileInfo) (fileID, bool) { return fileID{}, false }
