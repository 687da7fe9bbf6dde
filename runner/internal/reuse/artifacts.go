package reuse

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/codepr/narwhal/archive"
)

// ArchiveDigest returns a digest of the files in an artifact archive that have one of the given names, or of all files
// if names is empty. It ignores modification times, so a job that runs again and writes the same files does not make
// its dependents run.
func ArchiveDigest(ctx context.Context, r io.Reader, names []string, limits archive.Limits) (string, error) {
	h := sha256.New()
	err := archive.Each(ctx, r, limits, func(e archive.Entry, contents io.Reader) error {
		if !e.In(names) {
			return nil
		}
		fmt.Fprintf(h, "%q %d %q %d\n", e.Path, e.Mode, e.Link, e.Size)
		_, err := io.Copy(h, contents)
		return err
	})
	return hex.EncodeToString(h.Sum(nil)), err
}
