package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// The examples of image builds push to Debian's docker-registry, which runs as a service of their job.
const (
	stubRegistry    = "registry:5000"
	registryService = "services: [{name: registry, image: registry, entrypoint: docker-registry serve /etc/registry.yml, " +
		"ready: {port: 5000}}]\n"
)

// buildResult matches the lines that a transcript keeps of a passed image build. Others depend on buildah's version.
var buildResult = regexp.MustCompile(`^(RUN: |pushed )`)

// prepareImageBuilds adds the registry to the stub image and to the examples of image builds. It also adds a shell to
// their build contexts, because their Dockerfiles have no base image.
func prepareImageBuilds(t *testing.T, all []*example, image map[string]string) {
	t.Helper()
	needs.Packages(t, "registry")
	image["usr/local/bin/docker-registry"] = readProgram(t, "docker-registry")
	shell := readProgram(t, "/bin/busybox")
	for _, x := range all {
		if strings.Contains(x.file, "- build:") {
			x.file = strings.ReplaceAll(x.file, "registry.example", stubRegistry) + withStubImages(registryService)
			x.files["sh"], x.files["web/sh"] = shell, shell
		}
	}
}

func readProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v; run make test-images test-builder", err)
	}
	data, err := os.ReadFile(path)
	must(t, err)
	return string(data)
}
