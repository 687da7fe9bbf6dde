// Package buildcache names the tools that can use the cluster as their remote cache, and describes a job's use of it.
//
// The cache itself runs in the job's supervisor. Package cacheserver speaks the tools' protocols, package goprog
// connects the go command to that server, and package packstore keeps the entries in the cluster's caches.
package buildcache

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// Go is the only tool that needs a program between itself and the server.
	Go = "go"
	// None is the only entry of a list that turns the cache off. An empty list selects the repository's setting.
	None = "none"
	// Setting is the name of the setting that lists the tools of a repository's jobs.
	Setting = "build-cache"
)

// Tools returns the names of all tools.
func Tools() []string { return []string{Go, "ccache", "sccache", "gradle", "bazel", "turbo"} }

// Select returns the tools of a job that lists own, in a repository whose setting lists inherited.
func Select(own, inherited []string) []string {
	if len(own) == 0 {
		own = inherited
	}
	if slices.Contains(own, None) {
		return nil
	}
	return own
}

// Spec is the supervisor's description of a job's build cache.
type Spec struct {
	Tools []string `json:"tools"`
	// Narwhal is the command line that starts the binary in the job. It is empty if there is no binary.
	Narwhal []string `json:"narwhal,omitempty"`
}

// NewSpec returns nil if there are no tools.
func NewSpec(tools, narwhal []string) *Spec {
	if len(Select(tools, nil)) == 0 {
		return nil
	}
	return &Spec{Tools: tools, Narwhal: narwhal}
}

// ToolUsage counts what one tool has done with the cache during an attempt. The sizes are those before compression.
type ToolUsage struct {
	Tool         string `json:"tool"`
	Hits         int64  `json:"hits"`
	Misses       int64  `json:"misses"`
	BytesRead    int64  `json:"bytes_read"`
	BytesWritten int64  `json:"bytes_written"`
}

// Summary returns the numbers as text for people.
func (u ToolUsage) Summary() string {
	misses := "misses"
	if u.Misses == 1 {
		misses = "miss"
	}
	return fmt.Sprintf("%s, %d %s, %s read, %s written", display.Count(int(u.Hits), "hit"), u.Misses, misses,
		display.Bytes(u.BytesRead), display.Bytes(u.BytesWritten))
}

// Valid reports whether a supervisor can have reported all. A job can forge its report.
func Valid(all []ToolUsage) bool {
	invalid := func(u ToolUsage) bool {
		return !slices.Contains(Tools(), u.Tool) || min(u.Hits, u.Misses, u.BytesRead, u.BytesWritten) < 0
	}
	return len(all) <= len(Tools()) && !slices.ContainsFunc(all, invalid)
}

// An entry of Go starts with a header of GoHeaderSize bytes, and the rest is the file that the go command reads.
const GoHeaderSize = 64

// A request for an entry of Go can have the HTTP header AcceptFile, with the value SharedFile or AnyFile. If the response
// has the HTTP header File, its value is the escaped path of the entry's file, and the body has only the entry's header.
const (
	AcceptFile = "Narwhal-Accept-File"
	File       = "Narwhal-File"

	SharedFile = "shared" // in the directory that all of the job's containers have
	AnyFile    = "any"    // also in ViewDir
)

// ViewDir has the views of packs. It exists only in the supervisor's container, and only if the job can have views.
const ViewDir = "/tmp/.narwhal-build-cache"
