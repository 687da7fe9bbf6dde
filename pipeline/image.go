package pipeline

import docker "github.com/distribution/reference"

// ImageName returns the canonical form of an image reference: "python" becomes "docker.io/library/python:latest". If
// there is a digest, the tag is dropped. An invalid reference is returned unchanged.
func ImageName(ref string) string {
	name, err := docker.ParseDockerRef(ref)
	if err != nil {
		return ref
	}
	return name.String()
}
