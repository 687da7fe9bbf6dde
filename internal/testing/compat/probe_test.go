package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// probeReport is the output of the program in testdata/probe.
type probeReport struct {
	Commands map[string]command // by path, such as "narwhal secret set"
	Metrics  string             // Prometheus text, after one simulated Docker call
	Rejected map[string]string  // the error of each pipeline example, or ""
}

// runProbe runs a version's cmd/narwhal with the files of testdata/probe added by a build overlay.
// This exposes hidden commands, aliases and flag types without parsing help text.
func runProbe(ctx context.Context, v *version) (report probeReport, err error) {
	tree, err := v.tree()
	if err != nil {
		return report, err
	}
	overlay, err := probeOverlay(v, tree)
	if err != nil {
		return report, err
	}
	examples, err := pipelineExamples(v)
	if err != nil {
		return report, err
	}
	input, err := json.Marshal(examples)
	if err != nil {
		return report, err
	}
	// Unlike "go build", "go run" caches the linked program.
	cmd := exec.CommandContext(ctx, "go", "run", "-buildvcs=false", buildTags, "-overlay", overlay, "./cmd/narwhal")
	cmd.Dir, cmd.Env, cmd.Stdin = tree, goEnvironment(), bytes.NewReader(input)
	out, err := output(cmd)
	if err != nil {
		return report, fmt.Errorf("run testdata/probe, which must compile with cmd/narwhal of %s: %w", tree, err)
	}
	err = json.Unmarshal(out, &report)
	return report, err
}

// probeOverlay returns an overlay that adds the probe to a tree.
func probeOverlay(v *version, tree string) (string, error) {
	dir, err := filepath.Abs("testdata/probe")
	if err != nil {
		return "", err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	replaced := map[string]string{}
	omitted := "trees_first.go"
	if v.isFirst() {
		omitted = "trees.go"
	}
	for _, f := range files {
		if f.Name() == omitted {
			continue
		}
		replaced[filepath.Join(tree, "cmd/narwhal", "probe_"+f.Name())] = filepath.Join(dir, f.Name())
	}
	return writeOverlay(replaced)
}

// writeOverlay writes a file for the go command's flag -overlay, and returns its path.
func writeOverlay(replaced map[string]string) (string, error) {
	out, err := os.CreateTemp(scratchDir, "overlay")
	if err != nil {
		return "", err
	}
	defer out.Close()
	return out.Name(), json.NewEncoder(out).Encode(struct{ Replace map[string]string }{replaced})
}
