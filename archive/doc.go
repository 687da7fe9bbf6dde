// Package archive implements the format of caches and artifacts: a zstd-compressed tar file. It creates archives
// (Pack), extracts them (Unpack) and reads them (List, Open). It does not store them.
//
// Entry names use the same syntax as paths in the pipeline file: "dist/app" is relative to the workspace,
// "/go/pkg/mod/x" is absolute, and "~/.m2/x" is in the home directory at extraction time, which may differ from the
// one at packing time. A workspace path that starts with ~ is stored with the prefix "./".
//
// Invariants: packing follows only the symbolic links that a requested path passes through, and leaves the workspace
// only with FollowLinks. The same files always produce the same bytes. Unpack restores every archive that Pack has
// written with the same paths and limits. Whatever the archive contains, unpacking never writes outside the locations
// that the caller names, or through a link from the archive. Owners and mode bits beyond 0777 are not preserved.
//
// Start reading at Pack and Unpack. place.go maps between paths and entry names.
package archive
