package results

// This file lets jobs share caches although each has another directory, as with the process executor.
//
// A client's archive has paths relative to the workspace, so it fits every job with the same layout. But the cache's
// version is the SHA-256 of the paths as they were written, joined by "|". So cache_paths.js records that text, and
// the server replaces the version with that of the relative paths.

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/job/jobpath"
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

// checkPortable returns an error if the assembled cache in file would break another job. p may be nil.
func (p *JobPaths) checkPortable(file string) error {
	if p == nil {
		return nil
	}
	return jobpath.CheckCache(file, p.Dir)
}
