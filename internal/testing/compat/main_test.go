package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	modulePath = "github.com/codepr/narwhal"

	// buildTags are the tags of the binary. Other tags would miss the build cache.
	buildTags = "-tags=disable_grpc_modules"
)

// version is one side of a comparison. Each function computes its result once, on first use.
type version struct {
	tree   func() (string, error)
	binary func() (string, error)
	probe  func() (probeReport, error)
	sample func() (nodeSample, error)
}

var (
	released, current version

	// scratchDir holds files that several tests share.
	scratchDir string
)

func TestMain(m *testing.M) {
	var err error
	if scratchDir, err = os.MkdirTemp("", "compat"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(scratchDir)

	ctx := context.Background()
	released.init(ctx, release.First.Tree, release.First.Binary)
	current.init(ctx, workingTree, buildWorkingTree)
	m.Run()
}

func (v *version) init(ctx context.Context, tree, binary func(context.Context) (string, error)) {
	v.tree = sync.OnceValues(func() (string, error) { return tree(ctx) })
	v.binary = sync.OnceValues(func() (string, error) { return binary(ctx) })
	v.probe = sync.OnceValues(func() (probeReport, error) { return runProbe(ctx, v) })
	v.sample = sync.OnceValues(func() (nodeSample, error) { return sampleNode(ctx, v) })
}

func workingTree(context.Context) (string, error) { return filepath.Abs("../../..") }

func buildWorkingTree(ctx context.Context) (string, error) {
	tree, err := current.tree()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(scratchDir, "narwhal")
	return binary, testcluster.Build(ctx, tree, binary)
}

// goEnvironment is the environment of go commands. It matches that of the binary's build.
func goEnvironment() []string { return append(os.Environ(), "CGO_ENABLED=0") }

// output runs cmd and returns its standard output. An error includes its standard error.
func output(cmd *exec.Cmd) ([]byte, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("%s: %w\n%s", cmd, err, exit.Stderr)
	}
	return out, err
}

func get[T any](t *testing.T, load func() (T, error)) T {
	t.Helper()
	value, err := load()
	must(t, err)
	return value
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// requireCount fails if a guard found another number of items in the release than the release has.
// The release never changes, so a different count means that the guard is broken.
func requireCount(t *testing.T, items string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("found %d %s in the release, want %d; fix the code that reads them", got, items, want)
	}
}

// reportBreaks fails the test if there are incompatible changes.
func reportBreaks(t *testing.T, breaks []string, advice string) {
	t.Helper()
	if len(breaks) > 0 {
		t.Errorf("incompatible with release %.7s:\n\t%s\n%s", release.First, sortedLines(breaks), advice)
	}
}

// wantBreaks checks the result of a comparison with a deliberately broken input.
func wantBreaks(t *testing.T, got []string, want ...string) {
	t.Helper()
	if got, want := sortedLines(got), sortedLines(want); got != want {
		t.Errorf("got breaks:\n\t%s\nwant:\n\t%s", got, want)
	}
}

func sortedLines(lines []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(lines))), "\n\t")
}

// missing returns the elements of old that are not in updated.
func missing[T comparable](old, updated []T) []T {
	return slices.DeleteFunc(slices.Clone(old), func(v T) bool { return slices.Contains(updated, v) })
}
