package jobspec

// Docker describes what a job's steps need in addition to its own container. A plan gives a job only the capabilities that
// its build is granted. A step that needs another one is denied when it is reached, so a skipped step needs none.
type Docker struct {
	// Engine gives the job the socket of the host's engine, which needs the capability docker.
	Engine bool `json:"engine,omitempty"`
	// PrivateEngine is true if the steps are known to use the job's private engine. It neither gives nor requires one.
	PrivateEngine bool `json:"private_engine,omitempty" since:"12" optional:"true"`
	// Builder gives the job an image builder, which needs the capability image-build. Dockerfiles is set if actions run
	// in it, so that it must be able to write to the workspace.
	Builder     bool `json:"builder,omitempty"`
	Dockerfiles bool `json:"dockerfiles,omitempty"`
	// Images has the image of each step that runs in a container of its own, so it can have duplicates.
	Images []string `json:"images,omitempty"`
	// Optional lists the Images without which the job starts, because each of their steps may fail or will be skipped.
	Optional []string `json:"optional,omitempty"`
}

// DockerUse returns s.Docker, or the zero value if that or s is nil.
func (s *Spec) DockerUse() Docker {
	if s == nil || s.Docker == nil {
		return Docker{}
	}
	return *s.Docker
}

// DockerRefusals holds the rules that withhold the parts of Docker from a build. An empty one withholds nothing.
type DockerRefusals struct {
	Engine  string `json:"engine,omitempty"` // the host's
	Builder string `json:"builder,omitempty"`
	// PrivateEngine is also empty if the leader's release has none.
	PrivateEngine string `json:"private_engine,omitempty"`
}
