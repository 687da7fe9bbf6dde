package pipeline

// ImageBuild describes a step that builds a container image.
type ImageBuild struct {
	Context string            `json:"context,omitempty"` // a directory, relative to the workspace; never empty
	File    string            `json:"file,omitempty"`    // the Dockerfile, relative to the workspace; never empty
	Target  string            `json:"target,omitempty"`  // a stage of the Dockerfile
	Args    map[string]string `json:"args,omitempty"`
	// Secrets maps the IDs of RUN --mount=type=secret to the names of secrets.
	Secrets   map[string]string `json:"secrets,omitempty"`
	Labels    map[string]string `json:"labels,omitempty"`
	Platforms []string          `json:"platforms,omitempty"` // such as linux/arm64; empty means the node's
	Tags      []string          `json:"tags,omitempty"`
	Push      bool              `json:"push,omitempty"`
	NoCache   bool              `json:"no_cache,omitempty"` // do not reuse or save layers
}
