package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	docker "github.com/moby/moby/client"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// inBusybox selects the busybox image and the smallest resources that a container can have.
const inBusybox = "image: " + busyboxImage + "\nresources: {cpu: 250m, memory: 32Mi}\n"

// TestDocker runs builds in containers on the real Docker engine. Package executor tests how containers are set up;
// this test checks that the settings in a pipeline file reach them.
func TestDocker(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Args: []string{"--restart-within", "0s"}}) // treat a killed node as a lost host
	t.Run("while all nodes run", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T, *testcluster.Cluster, engine){
			"step environment":   containerEnvironment,
			"dependencies":       dependencies,
			"labels and limits":  labelsAndLimits,
			"out of memory":      outOfMemory,
			"timeout":            containerTimeout,
			"cancel":             cancelContainers,
			"volume is removed":  volumeIsRemoved,
			"missing image":      missingImage,
			"default image":      defaultImage,
			"invalid image name": invalidImageName,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, tc, e)
			})
		}
	})
	t.Run("adopted after a kill", func(t *testing.T) { adoptAfterRestart(t, tc, e, (*testcluster.Node).Kill) })
	t.Run("adopted after a stop", func(t *testing.T) { adoptAfterRestart(t, tc, e, (*testcluster.Node).Stop) })
	t.Run("rescheduled after a kill", func(t *testing.T) { rescheduleAfterKill(t, tc, e) })
}

func containerEnvironment(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, `
image: `+busyboxImage+`
env: {GREETING: "hello there", LEVEL: low}
resources: {cpu: 500m, memory: 48Mi}
steps:
  - name: environment
    env: {LEVEL: high}
    command: |
      echo "$GREETING, $LEVEL, $CI, $NARWHAL_REPO, $NARWHAL_COMMIT, $NARWHAL_BRANCH, $NARWHAL_JOB, $NARWHAL_ATTEMPT"
      pwd && ls narwhal.yml
  - name: limits
    command: |
      cat /sys/fs/cgroup/memory.max 2>/dev/null || cat /sys/fs/cgroup/memory/memory.limit_in_bytes
      cat /sys/fs/cgroup/cpu.max 2>/dev/null || echo $(cat /sys/fs/cgroup/cpu/cpu.cfs_quota_us /sys/fs/cgroup/cpu/cpu.cfs_period_us)
  - name: privileges
    command: |
      grep -E '^(CapEff|CapBnd|NoNewPrivs|Seccomp):' /proc/self/status
      test ! -e /var/run/docker.sock && echo no socket
      mount -t tmpfs none /mnt 2>/dev/null || echo no mount
`)
	b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantStatus(t, b, fsm.Passed)
	id := job(t, b, "build").ID
	text := logText(t, c, id)
	for _, want := range []string{
		fmt.Sprintf("hello there, high, true, %s, %s, main, %s, 1\n/narwhal/src\nnarwhal.yml\n", r.Name, sha, id),
		"\n50331648\n50000 100000\n", // 48Mi of memory, and half of each CPU period
		// CHOWN, DAC_OVERRIDE, FOWNER, KILL, SETGID, SETUID, NET_BIND_SERVICE: bits 0, 1, 3, 5, 6, 7, 10
		"CapEff:\t00000000000004eb\n", "CapBnd:\t00000000000004eb\n", "NoNewPrivs:\t1\n", "Seccomp:\t2\n",
		"no socket\nno mount\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the log does not contain %q:\n%s", want, text)
		}
	}
}

func dependencies(t *testing.T, tc *testcluster.Cluster, e engine) {
	needs.Docker(t, "debian")
	c, r := anyNode(t, tc), repository(t)
	withAPK := e.deriveImage(t, busyboxImage, map[string]string{
		"sbin/apk": "#!/bin/sh\necho apk \"$@\"\nprintf '#!/bin/sh\\necho I am figlet\\n' >/bin/figlet\nchmod +x /bin/figlet\n",
	}, "")
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, `
resources: {cpu: 500m, memory: 64Mi}
jobs:
  there:
    image: `+debianImage+`
    steps:
      - dependencies: [git, make]
        command: git --version && make --version
  missing:
    image: `+withAPK+`
    steps:
      - dependencies: [sh, figlet]
        command: figlet
  nobody:
    image: `+busyboxImage+`
    steps:
      - dependencies: [figlet]
        command: figlet
`)).ID)
	wantStatus(t, b, fsm.Errored)
	installed, missing, noInstaller := job(t, b, "there"), job(t, b, "missing"), job(t, b, "nobody")
	if text := logText(t, c, installed.ID); installed.Status != fsm.Passed || !strings.Contains(text, "git version") ||
		strings.Contains(text, "installing") {
		t.Errorf("the job whose image has its dependencies is %s, want it passed without installing:\n%s", installed.Status, text)
	}
	if text := logText(t, c, missing.ID); missing.Status != fsm.Passed ||
		!strings.Contains(text, "apk add --no-cache figlet\n") || !strings.Contains(text, "I am figlet\n") ||
		!strings.Contains(text, "using a cached image") {
		t.Errorf("the job whose image lacks a dependency is %s:\n%s", missing.Status, text)
	}
	if noInstaller.Status != fsm.Errored || noInstaller.Cause != fsm.CauseConfig ||
		!strings.Contains(noInstaller.Reason,
			"cannot install figlet: image "+busyboxImage+" has no supported package manager") {
		t.Errorf("the job whose image has no package manager is %s (%s): %s", noInstaller.Status, noInstaller.Cause, noInstaller.Reason)
	}
}

func labelsAndLimits(t *testing.T, tc *testcluster.Cluster, e engine) {
	c, r := anyNode(t, tc), repository(t)
	// No pre-warmed container has this image, so the job's container is created with its labels.
	created := trigger(t, c, r, commit(t, r, "image: "+e.deriveImage(t, busyboxImage, nil, "ENV NEW=1")+`
resources: {cpu: 250m, memory: 32Mi}
steps: [{command: while test ! -e go; do sleep 0.1; done}]
`))
	j := awaitRunning(t, c, created.ID, "build")
	info := e.container(t, j.ID)
	want := map[string]string{
		"narwhal.cluster": e.cluster, "narwhal.node": string(j.Node), "narwhal.build": strconv.FormatUint(uint64(created.ID), 10),
		"narwhal.job": j.ID.String(), "narwhal.attempt": "1",
	}
	for name, value := range want {
		if info.Config.Labels[name] != value {
			t.Errorf("label %s is %q, want %q", name, info.Config.Labels[name], value)
		}
	}
	if token := info.Config.Labels["narwhal.token"]; len(token) != 29 || strings.Trim(token, "-0") == "" {
		t.Errorf("label narwhal.token is %q", token)
	}
	host := info.HostConfig
	if host.Privileged || !slices.Equal(host.CapDrop, []string{"ALL"}) || !slices.Contains(host.SecurityOpt, "no-new-privileges") {
		t.Errorf("privileged %v, drops %v, options %v", host.Privileged, host.CapDrop, host.SecurityOpt)
	}
	if host.Memory != 32<<20 || host.MemorySwap != 32<<20 || host.NanoCPUs != 250e6 || host.PidsLimit == nil || *host.PidsLimit <= 0 {
		t.Errorf("limits %+v", host.Resources)
	}
	if host.NetworkMode.IsContainer() { // the job reuses a namespace
		owner, err := e.api.ContainerInspect(deadline(t, waitTimeout), host.NetworkMode.ConnectedContainer(), docker.ContainerInspectOptions{})
		must(t, err)
		host = owner.Container.HostConfig
	}
	if !strings.HasPrefix(string(host.NetworkMode), "narwhal-"+string(j.Node)+"-") || len(host.PortBindings) != 0 {
		t.Errorf("network = %s, port bindings = %v", host.NetworkMode, host.PortBindings)
	}
	touchInWorkspace(t, info, "go")
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	e.awaitNoContainers(t, j.ID)
}

func outOfMemory(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, `
image: `+busyboxImage+`
resources: {cpu: 500m, memory: 64Mi}
steps:
  - {name: modest, command: echo modest}
  - {name: greedy, command: exec tail /dev/zero}
  - {name: later, command: echo later}
`)).ID)
	wantStatus(t, b, fsm.Failed)
	j := job(t, b, "build")
	if b.Cause != fsm.CauseOOM || j.Cause != fsm.CauseOOM || !strings.Contains(j.Reason, "memory limit of 64") || len(j.Attempts) != 1 {
		t.Errorf("want cause oom, a reason that names the limit, and one attempt: %s", summarize(b))
	}
	a := j.Attempts[0]
	if steps := a.Steps; len(steps) != 3 || steps[0].Status != fsm.Passed || steps[1].Cause != fsm.CauseOOM ||
		steps[2].Status != fsm.Skipped {
		t.Errorf("steps %+v", a.Steps)
	}
	if a.PeakMemory < 32<<20 || a.PeakMemory > 64<<20 {
		t.Errorf("peak memory = %d bytes for a job that used all of its 64 MiB", a.PeakMemory)
	}
}

func containerTimeout(t *testing.T, tc *testcluster.Cluster, e engine) {
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r,
		inBusybox+"timeout: 1s\nsteps: [{command: sleep 600}, {command: echo later}]\n")).ID)
	wantStatus(t, b, fsm.Failed)
	j := job(t, b, "build")
	if j.Cause != fsm.CauseTimeout {
		t.Errorf("want timeout: %s", summarize(b))
	}
	e.awaitNoContainers(t, j.ID)
}

// cancelContainers cancels two jobs. One exits on SIGTERM; the other ignores it and must be killed.
func cancelContainers(t *testing.T, tc *testcluster.Cluster, e engine) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, inBusybox+`
jobs:
  polite:
    steps:
      - command: |
          trap 'echo polite got TERM; exit 0' TERM
          echo ready
          while :; do sleep 0.1; done
      - command: echo later
  deaf:
    steps:
      - command: |
          trap 'echo deaf got TERM' TERM
          echo ready
          while :; do sleep 0.1 || true; done
`))
	names := []string{"polite", "deaf"}
	var jobs []api.Job
	for _, name := range names {
		j := awaitRunning(t, c, created.ID, name)
		awaitLog(t, c, j.ID, "ready\n")
		jobs = append(jobs, j)
	}
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Canceled)
	for i, j := range jobs {
		text := logText(t, c, j.ID)
		if strings.Count(text, names[i]+" got TERM\n") != 1 || strings.Contains(text, "later\n") {
			t.Errorf("want one TERM in the log of %s, and no later step:\n%s", names[i], text)
		}
		e.awaitNoContainers(t, j.ID)
	}
}

// volumeIsRemoved builds in an image that declares a volume, for which the engine creates an anonymous volume in
// each container.
func volumeIsRemoved(t *testing.T, tc *testcluster.Cluster, e engine) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, "image: "+e.deriveImage(t, busyboxImage, nil, "VOLUME /data")+`
resources: {cpu: 250m, memory: 32Mi}
steps: [{command: echo kept > /data/x; while test ! -e go; do sleep 0.1; done}]
`))
	info := e.container(t, awaitRunning(t, c, created.ID, "build").ID)
	at := slices.IndexFunc(info.Mounts, func(m container.MountPoint) bool { return m.Type == mount.TypeVolume })
	if at < 0 {
		t.Fatalf("the container has no volume: %+v", info.Mounts)
	}
	touchInWorkspace(t, info, "go")
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	await(t, "the volume to be removed", func(ctx context.Context) (bool, error) { // the result is reported first
		_, err := e.api.VolumeInspect(ctx, info.Mounts[at].Name, docker.VolumeInspectOptions{})
		return errdefs.IsNotFound(err), err
	})
}

// missingImage names a registry that stays down.
func missingImage(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	const name = "127.0.0.1:1/no/such:image"
	must(t, c.SetSetting(t.Context(), "e2e/**", "outage-wait", "2s"))

	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, "image: "+name+"\nsteps: [{command: echo never}]\n")).ID)
	wantStatus(t, b, fsm.Errored)
	if j := job(t, b, "build"); j.Cause != fsm.CauseImagePull || j.EndedAt.Sub(j.Attempts[0].EndedAt) < 2*time.Second ||
		!strings.Contains(j.Reason, "pull image "+name) {
		t.Errorf("want a wait of 2 s, and the image's name: %s", summarize(b))
	}
	if !strings.Contains(b.Reason, name) {
		t.Errorf("the build's reason is %q", b.Reason)
	}
}

// defaultImage builds a file that names no image. The test host has neither the ubuntu image nor a registry, so the
// test checks only which image the job requests.
func defaultImage(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, "labels: {nowhere: \"yes\"}\nsteps: [{command: echo never}]\n"))
	b := awaitBuild(t, c, created.ID, "it is planned", func(b api.Build) bool { _, ok := findJob(b, "build"); return ok })
	if j := job(t, b, "build"); j.Image != "ubuntu" {
		t.Errorf("the image is %q", j.Image)
	}
	_, err := c.CancelBuild(deadline(t, waitTimeout), created.ID)
	must(t, err)
}

func invalidImageName(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, "image: \"Not/A/Name:\"\nsteps: [{command: echo never}]\n")).ID)
	wantStatus(t, b, fsm.Errored)
	if b.Cause != fsm.CauseConfig || !strings.Contains(b.Reason, "Not/A/Name:") {
		t.Errorf("want cause config and a reason that names the image: %s", summarize(b))
	}
}

// twoGatedSteps is a pipeline with two steps that each wait for a file.
const twoGatedSteps = inBusybox + `
steps:
  - command: |
      echo first begun
      while test ! -e go-1; do sleep 0.1; done
      echo first done
  - command: |
      echo second begun
      while test ! -e go-2; do sleep 0.1; done
      echo second done
`

// adoptAfterRestart stops the job's node and starts it again. The job's first step ends, and its second starts,
// while narwhal is not running.
func adoptAfterRestart(t *testing.T, tc *testcluster.Cluster, e engine, stop func(*testcluster.Node) error) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, twoGatedSteps))
	j := awaitRunning(t, c, created.ID, "build")
	awaitLog(t, c, j.ID, "first begun\n")
	before, n := e.container(t, j.ID), nodeByID(t, tc, j.Node)
	must(t, stop(n))

	touchInWorkspace(t, before, "go-1")
	file := mountSource(t, before, "/narwhal/job/log")
	await(t, "the second step to start while narwhal is down", func(context.Context) (bool, error) {
		data, err := os.ReadFile(file)
		return bytes.Contains(data, []byte("second begun")), err
	})
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	c = anyNode(t, tc)
	awaitLog(t, c, j.ID, "second begun\n")
	if after := e.container(t, j.ID); after.ID != before.ID || after.State.StartedAt != before.State.StartedAt || !after.State.Running {
		t.Fatalf("container %.12s was replaced by %.12s or restarted: %+v", before.ID, after.ID, after.State)
	}
	touchInWorkspace(t, before, "go-2")
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	if j := job(t, b, "build"); len(j.Attempts) != 1 || len(j.Attempts[0].Steps) != 2 {
		t.Errorf("want one attempt with two steps: %s", summarize(b))
	}
	if created := e.createdCount(t, j.ID); created != 1 {
		t.Errorf("the engine created %d containers for job %s", created, j.ID)
	}
	if text := logText(t, c, j.ID); progressLines(text) != "first begun, first done, second begun, second done" {
		t.Errorf("the log has missing or repeated lines:\n%s", text)
	}
}

// rescheduleAfterKill kills the job's node. The container keeps running while the job is retried on another node,
// and is removed when its node returns.
func rescheduleAfterKill(t *testing.T, tc *testcluster.Cluster, e engine) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, twoGatedSteps))
	j := awaitRunning(t, c, created.ID, "build")
	awaitLog(t, c, j.ID, "first begun\n")
	old, n := e.container(t, j.ID), nodeByID(t, tc, j.Node)
	must(t, n.Kill())
	c = anyNode(t, tc)
	b := awaitBuild(t, c, created.ID, "the second attempt runs", func(b api.Build) bool {
		j, ok := findJob(b, "build")
		return ok && len(j.Attempts) == 2 && j.Status == fsm.Running
	})
	j = job(t, b, "build")
	if lost := j.Attempts[0]; lost.Cause != fsm.CauseNodeLost || j.Attempts[1].Node == lost.Node {
		t.Errorf("want node_lost and a retry on another node: %s", summarize(b))
	}
	for _, info := range e.containers(t, j.ID) {
		if !info.State.Running {
			t.Errorf("container %.12s of attempt %s has exited", info.ID, info.Config.Labels["narwhal.attempt"])
		}
		touchInWorkspace(t, info, "go-1")
		if info.ID != old.ID {
			touchInWorkspace(t, info, "go-2")
		}
	}
	b = awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	if text := logText(t, c, j.ID); progressLines(text) != "first begun, first done, second begun, second done" {
		t.Errorf("the second attempt's log:\n%s", text)
	}
	await(t, "the second attempt's container to be removed", func(context.Context) (bool, error) {
		left := len(e.containers(t, j.ID))
		return left < 2, fmt.Errorf("%d containers", left)
	})
	if left := e.container(t, j.ID); left.ID != old.ID {
		t.Fatalf("container %.12s remains, want the one on the killed node", left.ID)
	}
	must(t, n.Start(deadline(t, waitTimeout)))
	await(t, "the superseded container to be removed", func(context.Context) (bool, error) {
		return len(e.containers(t, j.ID)) == 0, fmt.Errorf("it still exists")
	})
	// The restarted node may lag. This client sends the index at which it saw the build end, so the node catches up
	// before it responds.
	latest, err := c.Build(deadline(t, waitTimeout), created.ID)
	must(t, err)
	if latest.Status != fsm.Passed || latest.EndedAt != b.EndedAt || len(job(t, latest, "build").Attempts) != 2 {
		t.Errorf("the build changed after it ended: %s", summarize(latest))
	}
	if created := e.createdCount(t, j.ID); created != 2 {
		t.Errorf("the engine created %d containers for two attempts", created)
	}
}

// awaitLog waits until a job's output contains text.
func awaitLog(t *testing.T, c *client.Client, id fsm.JobID, text string) {
	t.Helper()
	await(t, fmt.Sprintf("job %s to print %q", id, text), func(ctx context.Context) (bool, error) {
		var log bytes.Buffer
		err := c.ReadLog(ctx, id, 0, &log)
		return strings.Contains(withoutCommands(log.String()), text), err
	})
}

// progressLines returns the lines that the steps of twoGatedSteps printed, joined by commas.
func progressLines(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "first ") || strings.HasPrefix(line, "second ") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, ", ")
}

func nodeByID(t *testing.T, tc *testcluster.Cluster, id fsm.NodeID) *testcluster.Node {
	t.Helper()
	for _, n := range tc.Nodes {
		if n.ID == id {
			return n
		}
	}
	t.Fatalf("no node has the ID %s", id)
	return nil
}
