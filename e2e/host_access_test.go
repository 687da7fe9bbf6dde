package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// withHostAccess returns a pipeline that needs the capabilities docker and volumes. It writes its user to dir/user.
func withHostAccess(t *testing.T) (file, dir string) {
	dir = t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	return "image: " + busyboxImage + `
resources: {cpu: 250m, memory: 128Mi}
user: "1000"
docker: true
volumes: ["` + dir + `:/out"]
steps:
  - {user: "0", command: mkdir web}
  - {workdir: web, entrypoint: env A=b, command: 'test -w /var/run/docker.sock; echo "$(id -u) $PWD $A" >/out/user'}
`, dir
}

func wantHostAccessResult(t *testing.T, dir string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, "user")); string(got) != "1000 /narwhal/src/web b\n" {
		t.Errorf("the job wrote %q, %v", got, err)
	}
}

// TestHostAccess follows the advice of narwhal's messages until a job has its capabilities.
func TestHostAccess(t *testing.T) {
	t.Parallel()
	file, dir := withHostAccess(t)
	tc, _ := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--allow", "docker"}})
	c, r, n := anyNode(t, tc), repository(t), tc.Nodes[0]
	run := func(want string, args ...string) {
		t.Helper()
		out, stderr, code := cli(t, nil, append(args, "--addr", n.API, "--data-dir", n.Dir)...)
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("narwhal %s: exit status %d, want %q in:\n%s%s", args, code, want, out, stderr)
		}
	}
	denied := awaitEnd(t, c, trigger(t, c, r, commit(t, r, file)).ID)
	wantStatus(t, denied, fsm.Errored)
	grant := "config set capabilities docker,volumes --repo " + r.Name
	run(grant, "why", job(t, denied, "build").ID.String())
	run("", strings.Fields(grant)...)

	b := trigger(t, c, r, commit(t, r, file+"# again\n"))
	id := fsm.JobID{Build: b.ID, Seq: 1}
	awaitReason(t, c, id, n.Name, fsm.ReasonCapability)
	run("--allow volumes="+dir, "why", id.String())

	must(t, n.Stop())
	n.Args = append(n.Args, "--allow", "volumes="+dir)
	must(t, n.Start(deadline(t, waitTimeout)))
	wantStatus(t, awaitEnd(t, anyNode(t, tc), b.ID), fsm.Passed)
	wantHostAccessResult(t, dir)
	run("docker,volumes="+dir, "nodes")
}

func TestRunWithHostAccess(t *testing.T) {
	t.Parallel()
	file, dir := withHostAccess(t)
	co := newLocalCheckout(t, file)
	refused := co.run(t, "--allow", "docker")
	if out, code := refused.wait(t); code != 1 || !strings.Contains(out+refused.stderr.String(), "--allow volumes="+dir) {
		t.Errorf("exit status %d:\n%s%s", code, out, refused.stderr.String())
	}
	allowed := co.run(t, "--allow", "docker,volumes="+dir)
	if out, code := allowed.wait(t); code != 0 {
		t.Errorf("exit status %d:\n%s%s", code, out, allowed.stderr.String())
	}
	wantHostAccessResult(t, dir)
}
