package reportformat

import (
	"path"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// workspace matches the start of a path in a job's workspace: in a container, or with the process executor.
var workspace = lazyregexp.New(`^(?:/narwhal|(?:/.*?)??/attempts/[^/]+)/src(?:/|$)`)

// SourcePath returns the form of a path in which reports are compared, and whether the path is absolute. It removes
// the workspace, because with the process executor that is different in each job.
func SourcePath(name string) (clean string, absolute bool) {
	clean = path.Clean(strings.ReplaceAll(strings.TrimSpace(name), `\`, "/"))
	if prefix := workspace.FindString(clean); prefix != "" {
		return "/" + clean[len(prefix):], true
	}
	return clean, path.IsAbs(clean)
}
