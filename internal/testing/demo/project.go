package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// The images come from scripts/images.sh.
const (
	sampleImage = "narwhal/go:small" // the Go toolchain alone
	selfImage   = "narwhal/go:local" // with narwhal's modules and a warm build cache
)

// sampleModule is the project that the demo builds. It needs only the standard library, and
// narwhal depends on it, so its source is already in the module cache.
const sampleModule = "github.com/spf13/pflag"

const samplePipeline = `name: pflag
image: ` + sampleImage + `
resources: {cpu: 1500m, memory: 1Gi}
steps:
  - {name: build, command: go build ./...}
  - {name: test, command: go test -vet=off -coverprofile=coverage.out ./...}
artifacts: {paths: [coverage.out]}
`

// pushProject starts a build of the sample project, or of this checkout, with "narwhal push".
func (d *demo) pushProject(ctx context.Context) error {
	if !d.docker {
		logf("skipping the Go project, which needs Docker")
		return nil
	}
	cmd := exec.CommandContext(ctx, d.binary, "push", "--detach", "--addr", d.cluster.Nodes[0].API)
	cmd.Env = append(os.Environ(), "NARWHAL_TOKEN="+d.cluster.Nodes[0].Token)
	cmd.Stderr = os.Stderr
	if d.self {
		logf("narwhal push: this repository")
	} else {
		cmd.Dir = filepath.Join(d.dir, "pflag")
		if err := createSample(ctx, cmd.Dir); err != nil {
			return fmt.Errorf("copy %s: %w", sampleModule, err)
		}
		logf("narwhal push: %s", sampleModule)
	}
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("narwhal push: %w", err)
	}
	var id fsm.BuildID
	if _, err := fmt.Sscan(string(out), &id); err != nil {
		return fmt.Errorf("narwhal push printed %q: %w", out, err)
	}
	d.ids = append(d.ids, id)
	return nil
}

// createSample creates a git repository in dir with the sample project and a narwhal.yml.
func createSample(ctx context.Context, dir string) error {
	out, err := exec.CommandContext(ctx, "go", "mod", "download", "-json", sampleModule).Output()
	if err != nil {
		return fmt.Errorf("go mod download: %w: %s", err, out)
	}
	var module struct{ Dir string }
	if err := json.Unmarshal(out, &module); err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(module.Dir)); err != nil {
		return err
	}
	repo, err := testcluster.NewRepository(dir, "demo/pflag")
	if err != nil {
		return err
	}
	_, err = repo.Commit("Build with narwhal", map[string]string{"narwhal.yml": samplePipeline})
	return err
}
