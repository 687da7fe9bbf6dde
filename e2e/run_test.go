package e2e

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	docker "github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// localCheckout is a working tree that `narwhal run` builds on the real Docker engine.
type localCheckout struct {
	dir    string // its base name is part of the node ID of each run
	home   string
	binary string
	path   string // overrides PATH if not empty
	user   *syscall.Credential
	api    *docker.Client
}

// newLocalCheckout creates a working tree with the given pipeline. It fails the test if any of its containers or
// networks remains at the end.
func newLocalCheckout(t *testing.T, file string) localCheckout {
	t.Helper()
	needs.Docker(t)
	api, err := docker.New()
	must(t, err)
	t.Cleanup(func() { _ = api.Close() })
	dir, err := os.MkdirTemp(t.TempDir(), "checkout-")
	must(t, err)
	co := localCheckout{dir: dir, home: t.TempDir(), binary: binary, api: api}
	must(t, exec.Command("git", "init", "-q", "-b", "main", dir).Run())
	must(t, os.WriteFile(filepath.Join(dir, "narwhal.yml"), []byte(file), 0o644))
	t.Cleanup(func() {
		for _, description := range co.resources(t) {
			t.Errorf("%s was left behind", description)
		}
	})
	return co
}

// nodeIDPrefix returns the prefix of the node ID of every run in this checkout.
func (co localCheckout) nodeIDPrefix() string { return "run-" + filepath.Base(co.dir) + "-" }

// resources lists the containers and networks of the checkout's runs.
func (co localCheckout) resources(t *testing.T) (all []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout) // the test may have ended
	defer cancel()
	localRuns := make(docker.Filters).Add("label", "narwhal.cluster=laptop")
	containers, err := co.api.ContainerList(ctx, docker.ContainerListOptions{All: true, Filters: localRuns})
	must(t, err)
	for _, c := range containers.Items {
		if strings.HasPrefix(c.Labels["narwhal.node"], co.nodeIDPrefix()) {
			all = append(all, "container "+strings.Join(c.Names, " "))
		}
	}
	networks, err := co.api.NetworkList(ctx, docker.NetworkListOptions{Filters: localRuns})
	must(t, err)
	for _, n := range networks.Items {
		if strings.HasPrefix(n.Labels["narwhal.node"], co.nodeIDPrefix()) {
			all = append(all, "network "+n.Name)
		}
	}
	return all
}

// localRun is a running `narwhal run` process.
type localRun struct {
	cmd    *exec.Cmd
	out    *bufio.Reader
	stderr strings.Builder
}

func (co localCheckout) run(t *testing.T, args ...string) *localRun {
	t.Helper()
	r := &localRun{cmd: exec.CommandContext(deadline(t, waitTimeout), co.binary, append([]string{"run", "-C", co.dir}, args...)...)}
	r.cmd.Env = append(os.Environ(), "HOME="+co.home, "XDG_CACHE_HOME=")
	if co.path != "" {
		r.cmd.Env = append(r.cmd.Env, "PATH="+co.path)
	}
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: co.user}
	r.cmd.Stderr = &r.stderr
	out, err := r.cmd.StdoutPipe()
	must(t, err)
	r.out = bufio.NewReader(out)
	must(t, r.cmd.Start())
	return r
}

// awaitLine reads standard output up to a line that ends with suffix.
func (r *localRun) awaitLine(t *testing.T, suffix string) {
	t.Helper()
	var output strings.Builder
	for {
		line, err := r.out.ReadString('\n')
		output.WriteString(line)
		if strings.HasSuffix(strings.TrimSuffix(line, "\n"), suffix) {
			return
		}
		if err != nil {
			t.Fatalf("no line ends with %q: %v\n%s%s", suffix, err, output.String(), r.stderr.String())
		}
	}
}

// wait waits for the process to exit, and returns the rest of its output and its exit status.
func (r *localRun) wait(t *testing.T) (rest string, code int) {
	t.Helper()
	data, err := io.ReadAll(r.out)
	must(t, err)
	var exit *exec.ExitError
	if err := r.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return string(data), r.cmd.ProcessState.ExitCode()
}

const untilStopped = inBusybox + `steps:
  - command: |
      trap 'echo told to stop; exit 1' TERM
      echo begun
      while :; do sleep 0.1; done
  - {command: echo after, when: always}
`

func TestRunInterrupted(t *testing.T) {
	t.Parallel()
	co := newLocalCheckout(t, untilStopped)
	r := co.run(t)
	r.awaitLine(t, "| begun")
	must(t, r.cmd.Process.Signal(syscall.SIGINT))
	rest, code := r.wait(t)
	if code != 130 || !strings.Contains(rest, "| told to stop\n") || !strings.Contains(rest, "| after\n") {
		t.Errorf("exit status %d, output:\n%s", code, rest)
	}
	if stderr := r.stderr.String(); !strings.Contains(stderr, "narwhal: stopping") ||
		!strings.Contains(stderr, "narwhal: the build canceled") {
		t.Errorf("stderr:\n%s", stderr)
	}
	if left := co.resources(t); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
}

// TestRunKilled checks that the next run in a checkout removes the containers and networks of a killed run.
func TestRunKilled(t *testing.T) {
	t.Parallel()
	co := newLocalCheckout(t, untilStopped)
	co.killAndRerun(t)
}

// TestSecondRunKilled is like TestRunKilled, while an earlier run is still using the checkout's state directory.
func TestSecondRunKilled(t *testing.T) {
	t.Parallel()
	co := newLocalCheckout(t, untilStopped)
	first := co.run(t)
	first.awaitLine(t, "| begun")
	before := len(co.resources(t))
	co.killAndRerun(t)
	if left := co.resources(t); len(left) != before {
		t.Errorf("remaining resources = %q, want only the first run's %d", left, before)
	}
	must(t, first.cmd.Process.Signal(os.Interrupt))
	_, _ = first.wait(t)
}

// killAndRerun kills one run, and then checks that another passes.
func (co localCheckout) killAndRerun(t *testing.T) {
	t.Helper()
	r := co.run(t)
	r.awaitLine(t, "| begun")
	must(t, r.cmd.Process.Kill())
	_, _ = r.wait(t)
	if len(co.resources(t)) == 0 {
		t.Fatal("the killed run left nothing behind, so there is no cleanup to test")
	}
	must(t, os.WriteFile(filepath.Join(co.dir, "narwhal.yml"), []byte(inBusybox+"steps: [{command: echo again}]\n"), 0o644))
	next := co.run(t)
	rest, code := next.wait(t)
	if code != 0 || !strings.Contains(rest, "| again\n") {
		t.Errorf("exit status %d, output:\n%s%s", code, rest, next.stderr.String())
	}
}

// TestRunAsNonRoot checks that a run by an unprivileged user can remove the files that root created in the
// container.
func TestRunAsNonRoot(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	co := newLocalCheckout(t, inBusybox+`steps: [{command: "mkdir -p made/by && touch made/by/root && chmod 555 made/by && echo made"}]`+"\n")
	socket, err := os.Stat("/var/run/docker.sock")
	must(t, err)
	co.user = &syscall.Credential{Uid: 1234, Gid: socket.Sys().(*syscall.Stat_t).Gid}

	// The user needs a copy, because the binary may be below a directory that only root can enter.
	co.binary = filepath.Join(co.home, "narwhal")
	copyFile(t, co.binary, binary)
	for _, dir := range []string{co.dir, co.home} {
		must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Chown(path, int(co.user.Uid), int(co.user.Gid)))
		}))
	}
	for _, dir := range []string{filepath.Dir(co.home), filepath.Dir(co.dir)} { // both are from t.TempDir
		must(t, os.Chmod(dir, 0o755))
	}

	for range 2 {
		r := co.run(t)
		rest, code := r.wait(t)
		if code != 0 || !strings.Contains(rest, "| made\n") {
			t.Fatalf("exit status %d, output:\n%s%s", code, rest, r.stderr.String())
		}
	}
	left, err := filepath.Glob(filepath.Join(co.home, ".cache/narwhal/run/*/attempts/*/*/made"))
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
}
