package pipeline

import (
	"strings"
	"testing"
)

func TestImageName(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a1", 32)
	for image, want := range map[string]string{
		"python":                             "docker.io/library/python:latest",
		"python:3.13-slim":                   "docker.io/library/python:3.13-slim",
		"docker.io/python:3.13-slim":         "docker.io/library/python:3.13-slim",
		"docker.io/library/python:3.13-slim": "docker.io/library/python:3.13-slim",
		"python:3.13" + digest:               "docker.io/library/python" + digest,
		"acme/api":                           "docker.io/acme/api:latest",
		"localhost:5000/api:1":               "localhost:5000/api:1",
		"<none>:<none>":                      "<none>:<none>",
		"":                                   "",
	} {
		if got := ImageName(image); got != want {
			t.Errorf("ImageName(%q) = %q, want %q", image, got, want)
		}
	}
}
