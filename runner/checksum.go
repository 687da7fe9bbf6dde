package runner

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

const (
	maxChecksumFiles = 10_000
	maxChecksumBytes = 256 << 20
	// noChecksum replaces a checksum that cannot be computed.
	noChecksum = "none"
)

// checksums expands ${checksum:PATH} to a hash of files in the workspace. The commit is untrusted, so symbolic links
// that leave the workspace are not followed.
type checksums struct {
	dir    string
	logf   logFunc
	cached map[string]string
}

// replace expands every ${checksum:PATH} in text.
func (c *checksums) replace(ctx context.Context, text string) (string, error) {
	const prefix = "${checksum:"
	var out strings.Builder
	for {
		before, after, found := strings.Cut(text, prefix)
		path, rest, closed := strings.Cut(after, "}")
		if !found || !closed {
			out.WriteString(text)
			return out.String(), nil
		}
		sum, err := c.sum(ctx, path)
		if err != nil {
			return "", err
		}
		out.WriteString(before + sum)
		text = rest
	}
}

// sum returns the checksum of the files that match pattern, and caches it. It fails only if ctx is done.
func (c *checksums) sum(ctx context.Context, pattern string) (string, error) {
	if sum, ok := c.cached[pattern]; ok {
		return sum, nil
	}
	sum, err := c.compute(ctx, pattern)
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if err != nil {
		c.logf("cache: cannot compute the checksum of %s: %v", pattern, err)
		sum = noChecksum
	}
	if c.cached == nil {
		c.cached = make(map[string]string)
	}
	c.cached[pattern] = sum
	return sum, nil
}

func (c *checksums) compute(ctx context.Context, pattern string) (sum string, err error) {
	root, err := os.OpenRoot(c.dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	paths, err := doublestar.Glob(root.FS(), strings.TrimPrefix(pattern, "./"), doublestar.WithNoFollow())
	if err != nil {
		return "", err
	}
	slices.Sort(paths)
	h := sha256.New()
	files, remaining := 0, int64(maxChecksumBytes)
	for _, path := range paths {
		if info, err := root.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue // such as a directory that matches the pattern
		}
		if files++; files > maxChecksumFiles {
			return "", fmt.Errorf("more than %d files match", maxChecksumFiles)
		}
		n, err := hashFile(ctx, h, root, path, remaining)
		if err != nil {
			return "", err
		}
		remaining -= n
	}
	if files == 0 {
		return "", errors.New("no matching file in the workspace")
	}
	return hex.EncodeToString(h.Sum(nil)[:16]), nil
}

// hashFile writes a file's name and content hash to h, so that different sets of files have different checksums.
func hashFile(ctx context.Context, h hash.Hash, root *os.Root, path string, limit int64) (n int64, err error) {
	f, err := root.Open(path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	fileHash := sha256.New()
	n, err = io.Copy(fileHash, io.LimitReader(contextReader{ctx, f}, limit+1))
	if err == nil && n > limit {
		err = fmt.Errorf("the matching files are larger than %d bytes in total", maxChecksumBytes)
	}
	fmt.Fprintf(h, "%q %x\n", path, fileHash.Sum(nil)) // writing to a hash cannot fail
	return n, err
}
