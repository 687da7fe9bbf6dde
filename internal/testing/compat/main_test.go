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

	"github.com/codepr/narwhal/internal/testing/needs"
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
	commit release.Commit // empty for the working tree
	tree   func() (string, error)
	binary func() (string, error)
	goAPI  func() (goAPI, error)
	probe  func() (probeReport, error)
	sample func() (nodeSample, error)
}

var (
	// releases has the versions of release.All.
	releases []*version
	current  *version

	// scratchDir holds files that several tests share.
	scratchDir string
)

func TestMain(m *testing.M) {
	needs.ExitIfShort("these tests build every release")

	var err error
	if scratchDir, err = os.MkdirTemp("", "compat"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(scratchDir)

	ctx := context.Background()
	for _, commit := range release.All {
		releases = append(releases, newVersion(ctx, commit, commit.Tree, commit.Binary))
	}
	current = newVersion(ctx, "", workingTree, buildWorkingTree)
	m.Run()
}

func newVersion(ctx context.Context, c release.Commit, tree, binary func(context.Context) (string, error)) *version {
	v := &version{commit: c}
	v.tree = sync.OnceValues(func() (string, error) { return tree(ctx) })
	v.binary = sync.OnceValues(func() (string, error) { return binary(ctx) })
	v.goAPI = sync.OnceValues(func() (goAPI, error) { return loadGoAPI(ctx, v) })
	v.probe = sync.OnceValues(func() (probeReport, error) { return runProbe(ctx, v) })
	v.sample = sync.OnceValues(func() (nodeSample, error) { return sampleNode(ctx, v) })
	return v
}

// isFirst reports whether v is the first release, which lacks the features that the second added.
func (v *version) isFirst() bool { return v.commit == release.First }

// has reports whether v has the features of a release.
func (v *version) has(c release.Commit) bool {
	return v == current || v.commit.StateVersion() >= c.StateVersion()
}

// forEachRelease runs a guard as a parallel subtest for each release.
func forEachRelease(t *testing.T, guard func(t *testing.T, released *version)) {
	t.Helper()
	t.Parallel()
	for _, released := range releases {
		t.Run(released.commit.Name(), func(t *testing.T) {
			t.Parallel()
			guard(t, released)
		})
	}
}

func workingTree(context.Context) (string, error) { return filepath.Abs("../../..") }

// buildWorkingTree builds narwhal, unless $NARWHAL_TEST_BINARY names one.
func buildWorkingTree(ctx context.Context) (string, error) {
	if binary := os.Getenv("NARWHAL_TEST_BINARY"); binary != "" {
		return binary, nil
	}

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

// itemCounts has the number of items of each kind in each release.
var itemCounts = map[string]map[release.Commit]int{
	"importable packages":                {release.First: 38, release.Second: 38, release.Third: 38},
	"operations":                         {release.First: 68, release.Second: 112, release.Third: 131},
	"schemas":                            {release.First: 73, release.Second: 134, release.Third: 176},
	"commands":                           {release.First: 71, release.Second: 119, release.Third: 139},
	"flags":                              {release.First: 525, release.Second: 1120, release.Third: 1355},
	"flags with an environment variable": {release.First: 259, release.Second: 578, release.Third: 672},
	"job variables":                      {release.First: 20, release.Second: 59, release.Third: 61},
	"narwhal_ metrics":                   {release.First: 39, release.Second: 39, release.Third: 49}, // all of package meter
	"valid narwhal.yml examples":         {release.First: 147, release.Second: 231, release.Third: 261},
}

// requireCount fails if a guard found another number of items in a release than the release has.
// A release never changes, so a different count means that the guard is broken.
func (v *version) requireCount(t *testing.T, items string, got int) {
	t.Helper()
	if want, ok := itemCounts[items][v.commit]; !ok {
		t.Errorf("found %d %s in release %s; check that number and add it to itemCounts", got, items, v.commit.Name())
	} else if got != want {
		t.Errorf("found %d %s in release %s, want %d; fix the code that reads them", got, items, v.commit.Name(), want)
	}
}

// reportBreaks fails the test if there are changes that are incompatible with release v.
func (v *version) reportBreaks(t *testing.T, breaks []string, advice string) {
	t.Helper()
	if len(breaks) > 0 {
		t.Errorf("incompatible with release %s:\n\t%s\n%s", v.commit.Name(), sortedLines(breaks), advice)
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
