package results

// This file lets jobs share caches although each has another directory, as with the process executor.
//
// A client's archive has paths relative to the workspace, so it fits every job with the same layout. But the cache's
// version is the SHA-256 of the paths as they were written, joined by "|". So cache_paths.js records that text, and
// the server replaces the version with that of the relative paths.

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/archive"
)

//go:embed cache_paths.js
var pathRecorder string

// JobPaths has the directories of a job whose paths differ from those of other jobs. They are absolute.
type JobPaths struct {
	// Dir contains all that belongs to the job. The server adds two files to it.
	Dir             string
	Workspace, Home string
}

func (p *JobPaths) recorderFile() string { return filepath.Join(p.Dir, "cache-paths.cjs") }
func (p *JobPaths) recordFile() string   { return filepath.Join(p.Dir, "cache-paths.jsonl") }

// writeRecorder writes the script that nodeOptions names.
func (p *JobPaths) writeRecorder() error {
	dir, _ := json.Marshal(p.Dir) // a string always has an encoding
	records, _ := json.Marshal(p.recordFile())
	script := fmt.Sprintf("%s\nrecordPaths(%s, %s)\n", pathRecorder, dir, records)
	return os.WriteFile(p.recorderFile(), []byte(script), 0o644)
}

// nodeOptions returns the NODE_OPTIONS that load the recorder, in addition to the action's own.
func (p *JobPaths) nodeOptions(own string) string {
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(p.recorderFile())
	return own + ` --require "` + quoted + `"`
}

// recorded returns the paths that a client has hashed to get version, or nil. p may be nil.
func (p *JobPaths) recorded(version string) []string {
	if p == nil || len(version) != 2*sha256.Size {
		return nil
	}

	records, _ := os.ReadFile(p.recordFile()) // it is missing until the first record
	for line := range bytes.Lines(records) {
		var text string
		if json.Unmarshal(line, &text) == nil && hexDigest(text) == version {
			return strings.Split(text, "|")
		}
	}
	return nil
}

// storedVersion returns the version under which the node stores a client's cache. p may be nil.
func (p *JobPaths) storedVersion(version string) string {
	paths := p.recorded(version)
	if paths == nil {
		return version
	}

	for i, path := range paths {
		paths[i] = p.relative(path)
	}
	return hexDigest(strings.Join(paths, "|"))
}

// relative returns a path or pattern as an archive would have it. It does not change other text.
func (p *JobPaths) relative(path string) string {
	if excluded, ok := strings.CutPrefix(path, "!"); ok {
		return "!" + p.relative(excluded)
	}
	if path == "~" || strings.HasPrefix(path, "~/") {
		path = p.Home + path[1:]
	}

	relative, err := filepath.Rel(p.Workspace, path)
	if err != nil { // the path is not absolute
		return path
	}
	return relative
}

func hexDigest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// checkPortable returns an error if the assembled cache in file would break another job, which only storedVersion lets
// restore it. The scripts of a Python environment, for example, name their interpreter by its absolute path.
func (p *JobPaths) checkPortable(version, file string) error {
	if paths := p.recorded(version); paths == nil || !strings.Contains(strings.Join(paths, "|"), p.Dir) {
		return nil
	}

	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := f.Seek(int64(len(archive.CacheMarker)), io.SeekStart); err != nil {
		return err
	}
	if name := findReference(bufio.NewReader(f), p.Dir+"/"); name != "" {
		return fmt.Errorf("%s contains this job's path, which other jobs of the process executor do not have; "+
			"cache the downloads instead of the installed files, or run the job on a node with Docker", name)
	}
	return nil
}

// findReference returns the first link or script in a compressed tar archive that refers to dir, or "". Data in another
// format has none.
func findReference(compressed *bufio.Reader, dir string) string {
	content, err := decompress(compressed)
	if err != nil {
		return ""
	}
	defer content.Close()

	files, start := tar.NewReader(content), make([]byte, 4<<10)
	for {
		header, err := files.Next()
		if err != nil {
			return ""
		}

		n, _ := io.ReadFull(files, start) // most files are shorter
		isScript := bytes.HasPrefix(start[:n], []byte("#!"))
		if strings.HasPrefix(header.Linkname, dir) || isScript && bytes.Contains(start[:n], []byte(dir)) {
			return header.Name
		}
	}
}

// decompress reads gzip or zstd.
func decompress(r *bufio.Reader) (io.ReadCloser, error) {
	if magic, _ := r.Peek(2); string(magic) == "\x1f\x8b" {
		return gzip.NewReader(r)
	}

	const maxWindow = 1 << 30 // older clients pass --long=30
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}
