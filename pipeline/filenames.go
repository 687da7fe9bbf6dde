package pipeline

// FileNames returns the names that a repository's pipeline file may have. The first that exists is read.
func FileNames() []string {
	return []string{"narwhal.yml", ".narwhal.yml", "narwhal.yaml", ".narwhal.yaml"}
}
