package toolcache

// This file keeps the package files of the tools that a job installs from its image's distribution.

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// packageExpiry is how long saved packages are installed without a check for new versions.
const packageExpiry = 7 * 24 * time.Hour

// savedFile has the time at which the packages beside it were saved.
const savedFile = "saved"

func packageRequest(key []string) channel.Request {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", key))
	return channel.Request{Op: channel.RestoreCache, Tools: true, Key: fmt.Sprintf("packages-%x", sum[:16])}
}

// RestorePackages puts the files that SavePackages has saved under key into dir. It reports whether they are complete
// and have not expired. Problems are logged, because the caller can download the files.
func (c *Cache) RestorePackages(ctx context.Context, key []string, dir string) (isCurrent bool) {
	archiveFile, err := c.open(ctx, packageRequest(key))
	if archiveFile != nil {
		defer archiveFile.Close()
		_, err = archive.Unpack(ctx, archiveFile, archive.UnpackOptions{Root: dir})
	}
	if err != nil {
		c.Printf("cannot restore the cached packages: %v", err)
		return false
	}
	return savedRecently(dir, time.Now())
}

// open returns the archive of a cache, or nil if there is none.
func (c *Cache) open(ctx context.Context, request channel.Request) (*os.File, error) {
	response, err := c.Node.Lookup(ctx, request)
	if err != nil || !response.Found {
		return nil, err
	}
	return os.Open(filepath.Join(c.Node.In, response.File))
}

func savedRecently(dir string, now time.Time) bool {
	text, _ := os.ReadFile(filepath.Join(dir, savedFile)) // the cache may have had no entry
	saved, err := time.Parse(time.RFC3339, string(text))
	return err == nil && now.Sub(saved).Abs() < packageExpiry
}

// SavePackages saves files of dir under key. Problems are logged.
func (c *Cache) SavePackages(ctx context.Context, key []string, dir string, names []string) {
	if len(names) == 0 { // a package manager does not copy the files of a local repository
		return
	}

	err := os.WriteFile(filepath.Join(dir, savedFile), []byte(time.Now().Format(time.RFC3339)), 0o644)
	if err == nil {
		files := archive.PackOptions{Root: dir, Paths: append(names, savedFile)}
		_, err = c.Node.SaveFiles(ctx, packageRequest(key), c.Limit, files)
	}
	if err != nil {
		c.Printf("cannot cache the packages: %v", err)
	}
}
