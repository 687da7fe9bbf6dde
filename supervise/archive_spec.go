package supervise

import "github.com/codepr/narwhal/pipeline"

// Restore is an archive that is unpacked before the first step. Relative paths are restored into the workspace, and
// absolute paths to their original location.
type Restore struct {
	Name    string `json:"name"`    // for messages, such as "cache gomod-1" or "artifacts of build"
	Archive string `json:"archive"` // file name in InDir
	// Paths restricts where the archive may write. If it is empty, the archive may write anywhere in the workspace.
	Paths []string `json:"paths,omitempty"`
	// Names selects named artifacts. If it is empty, the whole archive is unpacked.
	Names []string `json:"names,omitempty"`
	// Optional lets the job continue if the archive cannot be unpacked.
	Optional bool `json:"optional,omitempty"`
}

// Cache is a set of paths that is packed for later builds. A failure to pack it is logged and does not fail the job.
type Cache struct {
	Name  string   `json:"name"` // for messages
	Key   string   `json:"key"`  // recorded in the journal
	Paths []string `json:"paths"`
	File  string   `json:"file"` // file name in OutDir
	// OnlyIf, if set, is the absolute path of a file that must exist for the cache to be packed.
	OnlyIf string `json:"only_if,omitempty"`
}

// Artifacts selects the job's output files.
type Artifacts struct {
	Paths   []string       `json:"paths,omitempty"`   // globs, relative to the workspace
	Exclude []string       `json:"exclude,omitempty"` // globs
	When    pipeline.RunOn `json:"when,omitempty"`    // condition on the result of the steps
	File    string         `json:"file,omitempty"`    // file name in OutDir
	// Named replaces Paths, Exclude and When. All named artifacts are packed into File.
	Named []pipeline.NamedArtifact `json:"named,omitempty"`
	// JUnit has globs for test reports. They are packed into JUnitFile whether the steps pass or fail.
	JUnit     []string `json:"junit,omitempty"`
	JUnitFile string   `json:"junit_file,omitempty"` // file name in OutDir
	// Coverage has globs for coverage reports. They are also packed whether the steps pass or fail.
	Coverage []string `json:"coverage,omitempty"`
}
