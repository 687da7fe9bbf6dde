package vmtest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// The images in the guest's engine; see scripts/vm_image.sh.
const (
	busybox = "narwhal/busybox:test"
	tools   = "narwhal/tools:test"
)

// repo is the repository of the builds that start creates.
const repo = "acme/app"

// node is the narwhal in a guest. Starting a program there takes seconds, so most commands use a client on the host.
type node struct {
	*guest
	binary string // for the host, from the same release as the package
	token  string
	client *client.Client
}

// releaseFile returns the file of `make dist` with the given extension.
func releaseFile(t *testing.T, extension string) string {
	files, err := filepath.Glob(root + "/bin/dist/narwhal_*_linux_amd64" + extension)
	if err != nil || len(files) != 1 {
		t.Fatalf("want one %s file in bin/dist, got %v, %v; run: make test-vm", extension, files, err)
	}
	return files[0]
}

// connect returns the guest's node, which must have started.
func connect(t *testing.T, g *guest) *node {
	dir := t.TempDir()
	_, err := output(exec.CommandContext(t.Context(), "tar", "-C", dir, "--strip-components=1", "-xzf", releaseFile(t, ".tar.gz")))
	must(t, err)
	n := &node{guest: g, binary: filepath.Join(dir, "narwhal"), token: g.sh(t, "cat /var/lib/narwhal/api-token")}
	n.client, err = client.New(client.Config{Addrs: []string{"http://" + g.apiAddress}, Token: n.token})
	must(t, err)
	return n
}

func (n *node) tryCLI(t *testing.T, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, n.binary, args...)
	cmd.Env = append(os.Environ(), "NARWHAL_ADDR=http://"+n.apiAddress, "NARWHAL_TOKEN="+n.token)
	return output(cmd)
}

func (n *node) cli(t *testing.T, args ...string) string {
	t.Helper()
	out, err := n.tryCLI(t, args...)
	must(t, err)
	return out
}

// doctor fails the test if `narwhal doctor` has a failure, or a warning that contains none of the tolerated texts.
func (n *node) doctor(t *testing.T, tolerated ...string) {
	t.Helper()
	var checks api.HealthChecks
	must(t, json.Unmarshal([]byte(n.cli(t, "doctor", "--json")), &checks))
	for _, f := range checks.Findings {
		explains := func(text string) bool { return strings.Contains(f.Message, text) }
		if f.Result != api.CheckOK && !slices.ContainsFunc(tolerated, explains) {
			t.Errorf("doctor: %s: %s: %s", f.Result, f.Check, f.Message)
		}
	}
}

// build is a build that a test has started.
type build struct {
	*node
	id fsm.BuildID
}

// start builds a pipeline with `narwhal push`. files has the names and contents of further files, in turn. If the test
// fails, it prints the build's logs and cancels it.
func (n *node) start(t *testing.T, pipeline string, files ...string) build {
	t.Helper()
	dir := t.TempDir()
	files = append(files, "narwhal.yml", "image: "+busybox+"\n"+pipeline)
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(t, os.WriteFile(path, []byte(files[i+1]), 0o644))
	}
	_, err := output(exec.CommandContext(t.Context(), "git", "init", "-q", dir))
	must(t, err)
	b := build{node: n}
	_, err = fmt.Sscan(n.cli(t, "push", "--detach", "--repo", repo, "-C", dir), &b.id)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			b.reportAndCancel(t)
		}
	})
	return b
}

func (b build) reportAndCancel(t *testing.T) {
	ctx := context.Background()
	view, err := b.client.Build(ctx, b.id)
	must(t, err)
	for _, job := range view.Jobs {
		for _, a := range job.Attempts {
			var log strings.Builder
			err := b.client.ReadLog(ctx, job.ID, a.N, &log)
			t.Logf("job %s, attempt %d: %s %s (%v)\n%s", job.ID, a.N, a.Status, a.Reason, err, &log)
		}
	}
	if !view.Status.Terminal() {
		_, err = b.client.CancelBuild(ctx, b.id)
		must(t, err)
	}
}

// firstJob is the first job after the plan job.
func (b build) firstJob() fsm.JobID { return fsm.JobID{Build: b.id, Seq: 1} }

// log returns the log of the first job's last attempt.
func (b build) log(t *testing.T) (string, error) {
	var log strings.Builder
	err := b.client.ReadLog(t.Context(), b.firstJob(), 0, &log)
	return log.String(), err
}

// awaitLine waits until the first job prints a line that starts with word, and returns the rest of that line.
func (b build) awaitLine(t *testing.T, word string) (rest string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^` + word + ` ?(.*)$`)
	await(t, waitLimit, func() error {
		view, viewErr := b.client.Build(t.Context(), b.id)
		log, err := b.log(t)
		if match := line.FindStringSubmatch(log); match != nil {
			rest = match[1]
			return nil
		}
		if viewErr == nil && view.Status.Terminal() {
			t.Fatalf("the build ended without the line %q: %s", word, view.Reason)
		}
		return fmt.Errorf("the log has no line %q (%w)", word, err)
	})
	return rest
}

// untilReleased is a command that runs until build.release is called.
const untilReleased = "echo up; until test -e released; do sleep 1; done"

func (b build) release(t *testing.T) {
	t.Helper()
	b.cli(t, "shell", b.firstJob().String(), "--", "touch", "released")
}

// expect waits for the end of the build. It checks the build's status and the cause of each attempt of the first job,
// and returns that job. An attempt that passed has no cause.
func (b build) expect(t *testing.T, status fsm.Status, causes ...fsm.Cause) api.Job {
	t.Helper()
	var view api.Build
	await(t, waitLimit, func() (err error) {
		if view, err = b.client.Build(t.Context(), b.id); err == nil && !view.Status.Terminal() {
			err = fmt.Errorf("build %d is %s", b.id, view.Status)
		}
		return err
	})
	if view.Status != status || len(view.Jobs) < 2 {
		t.Fatalf("build %d is %s (%s), want %s", b.id, view.Status, view.Reason, status)
	}
	var got []fsm.Cause
	for _, a := range view.Jobs[1].Attempts {
		got = append(got, a.Cause)
	}
	if !slices.Equal(got, causes) {
		t.Fatalf("the attempts have the causes %q, want %q", got, causes)
	}
	return view.Jobs[1]
}

// expectPass is expect for a build whose first job passes in its first attempt.
func (b build) expectPass(t *testing.T) api.Job {
	t.Helper()
	return b.expect(t, fsm.Passed, "")
}
