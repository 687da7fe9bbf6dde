package pipeline

// DefaultDir is the directory of a repository's pipelines if it has no file with one of FileNames.
const DefaultDir = ".narwhal"

// FileNames returns the names that a repository's pipeline file may have. The first that exists is read.
func FileNames() []string {
	return []string{"narwhal.yml", ".narwhal.yml", "narwhal.yaml", ".narwhal.yaml"}
}

// Paths returns the paths at which to look for the pipeline file: the configured one, or FileNames if that is empty.
func Paths(configured string) []string {
	if configured != "" {
		return []string{configured}
	}
	return FileNames()
}
