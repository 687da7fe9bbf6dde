package pipeline

import docker "github.com/distribution/reference"

// ImageName gives the one name that all ways to write an image's come to: "python" is
// "docker.io/library/python:latest". Where there is a digest the tag doesn't count. What
// is no name stays as it is.
func ImageName(encoded string) string {
	name, err := docker.ParseDockerRef(encoded)
	if err != nil {
		return encoded
	}
	return name.String()
}
