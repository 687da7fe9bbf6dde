package cacheserver

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// project is a directory of testdata. Its build prints the file "input", and each action that really runs adds a line
// to the file $RUNS. One cache entry holds the file "large".
type project struct {
	t       *testing.T
	tool    string
	script  string // builds the project, and prints its result to stdout
	actions int
	runs    string // the same for all builds, because Bazel's keys include it
}

func newProject(t *testing.T, tool string, actions int, script string) *project {
	t.Helper()
	needs.Packages(t, "build-tools")
	if _, err := exec.LookPath(tool); err != nil {
		t.Fatalf("%v; install it with `scripts/deps.sh build-tools`", err)
	}
	return &project{t: t, tool: tool, script: script, actions: actions, runs: filepath.Join(t.TempDir(), "runs")}
}

// build is one build in a clean directory, with its own server.
type build struct {
	store  *mapStore
	closed bool   // the server is closed before the build
	input  string // the default is "first"
	env    []string
	unused bool // the build must not read from the store
	runs   int  // the actions that must run
}

func (p *project) check(name string, b build) {
	p.t.Run(name, func(t *testing.T) {
		input := cmp.Or(b.input, "first")
		dir := p.checkOut(t, input)
		j := startJob(t, b.store, p.tool)
		if b.closed {
			j.Close()
		}
		must(t, os.WriteFile(p.runs, nil, 0o600))
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", p.script)
		cmd.Dir = dir
		cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "RUNS=" + p.runs}, b.env...)
		cmd.Env = append(cmd.Env, j.Env(lookup(cmd.Env))...)
		var log strings.Builder
		cmd.Stderr = &log
		out, err := cmd.Output()
		runs, _ := os.ReadFile(p.runs)
		t.Logf("%+v\n%s", b.store.count(), log.String())
		if got := strings.Trim(string(out), "\"\n"); err != nil || got != input {
			t.Fatalf("the result is %q with the error %v, want %q", got, err, input)
		}
		if strings.Count(string(runs), "\n") != b.runs {
			t.Errorf("these actions ran: %q, want %d", runs, b.runs)
		}
		if c := b.store.count(); (c.hits+c.misses == 0) != b.unused {
			t.Errorf("the calls of the store are %+v, want none: %v", c, b.unused)
		}
	})
}

func (p *project) checkOut(t *testing.T, input string) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", p.tool))))
	must(t, os.WriteFile(filepath.Join(dir, "input"), fmt.Appendf(nil, "%q\n", input), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "large"), largeFile(), 0o600))
	return dir
}

// largeFile returns the same incompressible bytes each time.
func largeFile() []byte {
	data := make([]byte, 2*readAhead)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	return data
}

// checkBasics runs the builds that all tools must pass, and returns a store with the entries of the first.
func (p *project) checkBasics() *mapStore {
	store := newStore()
	p.check("empty", build{store: store, runs: p.actions})
	p.check("hit", build{store: store.with(faults{}, "")})
	p.check("changed and full", build{store: store.with(faults{full: true}, ""), input: "second", runs: 1})
	p.check("unreadable", build{store: store.with(faults{failAt: 1}, ""), runs: p.actions})
	p.check("closed", build{store: store.with(faults{}, ""), closed: true, unused: true, runs: p.actions})
	return store
}

// lateFailure makes the entry with the file "large" fail after the part that the server reads ahead.
var lateFailure = faults{failAt: readAhead + 1000}

func TestRealCcache(t *testing.T) {
	p := newProject(t, "ccache", 1, `
		export CCACHE_COMPILERCHECK=content CCACHE_SLOPPINESS=include_file_ctime,include_file_mtime
		base64 large | sed 's/.*/"&"/' >large.h
		ccache ./cc -c main.c
		gcc main.o
		./a.out`)
	store := p.checkBasics()
	p.check("truncated", build{store: store.with(lateFailure, ""), runs: 1})
	ownCache := "CCACHE_REMOTE_STORAGE=file:" + t.TempDir()
	p.check("own cache", build{store: store.with(faults{}, ""), env: []string{ownCache}, unused: true, runs: 1})
}

// The build needs no network. It cannot use --offline, which turns the remote cache off.
func TestRealGradle(t *testing.T) {
	p := newProject(t, "gradle", 1, `
		export GRADLE_USER_HOME="$HOME" JAVA_OPTS=-XX:TieredStopAtLevel=1
		[ -z "$SETTINGS" ] || echo "$SETTINGS" >settings.gradle
		gradle --no-daemon --build-cache -I "$NARWHAL_GRADLE_INIT" build >&2
		cmp large out/large
		cat out/result`)
	store := p.checkBasics()
	p.check("truncated", build{store: store.with(lateFailure, ""), runs: 1})
	const ownCache = "SETTINGS=buildCache { remote(HttpBuildCache) { enabled = false } }"
	p.check("own cache", build{store: store.with(faults{}, ""), env: []string{ownCache}, unused: true, runs: 1})
}

// ~/.bazelrc sets the default of Bazel 7, which is to download an intermediate output only when an action needs it.
func TestRealBazel(t *testing.T) {
	p := newProject(t, "bazel", 2, `
		echo build --remote_download_toplevel >~/.bazelrc
		bazel --batch --host_jvm_args=-XX:TieredStopAtLevel=1 --output_user_root="$HOME/bazel" \
			--bazelrc="$NARWHAL_BAZELRC" build --spawn_strategy=local --action_env=RUNS $FLAGS //:result >&2
		cat bazel-bin/result`)
	store := p.checkBasics()
	p.check("truncated", build{store: store.with(lateFailure, ""), runs: 1})

	// In these builds, the second action runs, and needs the output of the first.
	large, lazy := blobPrefix+sum(string(largeFile())), []string{"FLAGS=--remote_download_toplevel"}
	p.check("lost after the check", build{store: store.with(faults{unreadable: large}, ""), input: "second", runs: 2})
	p.check("lazy", build{store: store.with(faults{}, ""), input: "second", env: lazy, runs: 1})
	p.check("lazy and evicted", build{store: store.with(faults{}, "bazel/"+large), input: "second", env: lazy, runs: 2})
}
