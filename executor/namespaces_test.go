package executor_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// namespaceNode is a node whose first two jobs have made it create one namespace holder.
type namespaceNode struct {
	*harness
	holder string // container ID
}

func newNamespaceNode(t *testing.T, change ...func(*executor.DockerConfig)) namespaceNode {
	t.Helper()
	h := newDocker(t, append(change, func(c *executor.DockerConfig) { c.WarmDir = t.TempDir() })...)
	h.dockerExecutor().LimitNamespaces(1)
	for range 2 {
		task := h.task(t, "true")
		// A job with its own user causes no warm container, which would take the namespace.
		task.Work.Spec.Container = &pipeline.Container{User: "0"}
		expect(t, h.run(t, task), fsm.Passed, "", "")
	}
	n := namespaceNode{harness: h}
	eventually(t, "a free namespace", func() bool { return len(h.dockerExecutor().FreeNamespaces()) > 0 })
	n.holder = h.dockerExecutor().FreeNamespaces()[0]
	return n
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// joined reports whether a started job is in the holder's namespace.
func (n namespaceNode) joined(t *testing.T, task executor.Task) bool {
	t.Helper()
	found, err := engineClient(t).ContainerInspect(t.Context(), containerName(n.harness, task), client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return found.Container.HostConfig.NetworkMode.ConnectedContainer() == n.holder
}

// runIn runs a passing job once the namespace is free, and checks whether it gets that namespace.
func (n namespaceNode) runIn(t *testing.T, want bool, task executor.Task) string {
	t.Helper()
	eventually(t, "a free namespace", func() bool { return len(n.dockerExecutor().FreeNamespaces()) > 0 })
	run := n.start(t, task)
	if got := n.joined(t, task); got != want {
		t.Errorf("job %q of %q reuses the namespace = %v, want %v",
			task.Work.Spec.Steps[0].Command, task.Work.PackageScope, got, want)
	}
	expect(t, wait(t, run), fsm.Passed, "", "")
	return stepOutput(t, task)
}

func (n namespaceNode) taskOf(t *testing.T, scope, command string) executor.Task {
	t.Helper()
	task := n.task(t, command)
	task.Work.PackageScope = scope
	return task
}

func TestNamespaceKeepsNothingOfAnotherScope(t *testing.T) {
	t.Parallel()
	n := newNamespaceNode(t)
	const showFiles = "cat /etc/hosts /etc/hostname /etc/resolv.conf; stat -c '%a %u' /etc/hosts"
	before := n.runIn(t, true, n.taskOf(t, "fork:a", showFiles+`
		for f in hosts hostname resolv.conf; do echo changed >> /etc/$f; done; chmod 666 /etc/hosts
		setsid nc -l -p 9000 >/dev/null 2>&1 &`))
	if !strings.Contains(before, "nameserver 127.0.0.11") || !strings.Contains(before, "localhost") {
		t.Errorf("the job's files lack the engine's entries:\n%s", before)
	}
	after := n.runIn(t, true, n.taskOf(t, "protected:b", showFiles+"; ! netstat -ltn | grep :9000"))
	if after != before {
		t.Errorf("the second job has the files\n%s\nwant\n%s", after, before)
	}

	const sendPacket = "! nc 127.0.0.1 9000" // the connection is refused, so no socket remains
	n.runIn(t, true, n.taskOf(t, "protected:b", sendPacket))
	n.runIn(t, false, n.taskOf(t, "fork:b", "true"))
	renamed := n.taskOf(t, "protected:b", "true")
	renamed.Work.RepoID++
	n.runIn(t, false, renamed)

	const leaveTimeWait = "nc -l -p 9000 -e true & until nc 127.0.0.1 9000 </dev/null; do sleep 0.05; done"
	n.runIn(t, true, n.taskOf(t, "protected:b", leaveTimeWait))
	n.runIn(t, false, n.taskOf(t, "protected:b", "true"))
}

func TestNamespaceServesOneJobAtATime(t *testing.T) {
	t.Parallel()
	n := newNamespaceNode(t)
	first := n.task(t, "echo 192.0.2.1 added >> /etc/hosts; readlink /proc/self/ns/net", `grep -q added /etc/hosts
		readlink /proc/self/ns/net; echo up; until [ -e go ]; do sleep 0.05; done; exit 1`)
	first.Work.Spec.Steps[1].Image = deriveImage(t, "ENV X=Y")
	run := n.start(t, first)
	waitForLine(t, first, "up")
	if lines := strings.Fields(stepOutput(t, first)); !n.joined(t, first) || lines[0] != lines[1] {
		t.Errorf("want both steps in the holder's namespace; output = %q", lines)
	}
	second := n.task(t, "true")
	secondRun := n.start(t, second)
	if n.joined(t, second) {
		t.Error("two jobs share a namespace")
	}
	expect(t, wait(t, secondRun), fsm.Passed, "", "")

	removeContainer(t, n.holder)
	touch(t, filepath.Join(first.Workspace, "go"))
	expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "held the job's network")
	expect(t, n.run(t, n.task(t, "true")), fsm.Passed, "", "")
}

// TestFirstBurstRunsInNamespaces checks that the connections of a node's first jobs can serve later ones.
func TestFirstBurstRunsInNamespaces(t *testing.T) {
	t.Parallel()
	h := newDocker(t, func(c *executor.DockerConfig) { c.WarmDir = t.TempDir() })
	tasks, runs := make([]executor.Task, 3), make([]executor.Run, 3)
	var starts errgroup.Group
	for i := range tasks {
		tasks[i] = h.task(t, "until [ -e go ]; do sleep 0.05; done")
	}
	for i, task := range tasks {
		starts.Go(func() (err error) {
			runs[i], err = h.dockerExecutor().Start(t.Context(), task)
			return err
		})
	}
	if err := starts.Wait(); err != nil {
		t.Fatal(err)
	}

	holders := make(map[string]bool)
	for i, task := range tasks {
		found, err := engineClient(t).ContainerInspect(t.Context(), containerName(h, task), client.ContainerInspectOptions{})
		if err != nil {
			t.Fatal(err)
		}
		holders[found.Container.HostConfig.NetworkMode.ConnectedContainer()] = true
		touch(t, filepath.Join(task.Workspace, "go"))
		expect(t, wait(t, runs[i]), fsm.Passed, "", "")
	}
	if len(holders) != len(tasks) || !holders[""] {
		t.Errorf("holders = %v; want one for each job but the first", holders)
	}
}

// TestIsolatedPluginJoinsNoNamespace checks that other steps cannot redirect or receive the traffic of a plugin with a
// restricted secret.
func TestIsolatedPluginJoinsNoNamespace(t *testing.T) {
	t.Parallel()
	n := newNamespaceNode(t)
	plugin := scriptPlugin(t, `[ "$(readlink /proc/self/ns/net)" = "$(cat namespace)" ] || echo own namespace
		grep -q changed /etc/hosts /etc/resolv.conf || echo own files`)
	task := n.planned(t, `
steps:
  - command: readlink /proc/self/ns/net >namespace; echo "# changed" | tee -a /etc/hosts /etc/resolv.conf
  - {image: `+plugin+`, settings: {key: {from_secret: KEY}}}`)
	task.Secrets, task.Work.PluginSecrets = map[string]string{"KEY": "only-for-the-plugin"}, []string{"KEY"}
	n.runIn(t, true, task)
	expectLines(t, task, "own namespace", "own files")
}

// TestWarmContainerReusesNamespace checks that a warm container gets only a namespace without traffic, and that the
// traffic of its job then counts for that job's scope.
func TestWarmContainerReusesNamespace(t *testing.T) {
	t.Parallel()
	n, c := newNamespaceNode(t, func(c *executor.DockerConfig) { c.Warm = 1 }), engineClient(t)
	expect(t, n.run(t, n.task(t, "true")), fsm.Passed, "", "") // starts the warm pool
	eventually(t, "a free namespace, or a warm container in it", func() bool {
		joined := func(c container.Summary) bool { return strings.HasSuffix(c.HostConfig.NetworkMode, n.holder) }
		return len(n.dockerExecutor().FreeNamespaces()) > 0 || slices.ContainsFunc(idleContainers(t, c, n.node), joined)
	})
	n.warm = true
	first := n.taskOf(t, "fork:a", "! nc 127.0.0.1 9000")
	run := n.start(t, first)
	if !n.joined(t, first) { // it was created while the last job had the namespace, and its replacement gets it
		expect(t, wait(t, run), fsm.Passed, "", "")
		second := n.taskOf(t, "fork:a", "! nc 127.0.0.1 9000")
		if run = n.start(t, second); !n.joined(t, second) {
			t.Error("no warm container reuses the namespace")
		}
	}
	expect(t, wait(t, run), fsm.Passed, "", "")
	for range 2 { // the first container may be older than the release of the namespace
		n.runIn(t, false, n.taskOf(t, "fork:a", "true"))
	}
	n.warm = false
	n.runIn(t, false, n.taskOf(t, "protected:a", "true"))
	n.runIn(t, true, n.taskOf(t, "fork:a", "true"))
}

func TestAdoptedJobLosesItsNamespace(t *testing.T) {
	t.Parallel()
	n := newNamespaceNode(t)
	task := n.task(t, "until [ -e go ]; do sleep 0.05; done; grep -q eth0 /proc/net/dev")
	n.start(t, task)
	run, err := n.restart(t).Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	// The holder is running afterwards, but in a new namespace.
	if _, err := engineClient(t).ContainerRestart(t.Context(), n.holder, client.ContainerRestartOptions{}); err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "held the job's network")
}

// TestCleanupAvoidsHolderImage checks that EmptyDir does not depend on the smallest image, which a pool can remove at
// any time.
func TestCleanupAvoidsHolderImage(t *testing.T) {
	t.Parallel()
	id, err := newNamespaceNode(t).restart(t).CleanupImage(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	found, err := engineClient(t).ImageInspect(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if found.Config != nil && found.Config.Labels["narwhal.role"] == "netns" {
		t.Errorf("EmptyDir uses the image %q", found.RepoTags)
	}
}

// TestNamespaceAfterCrash checks that a job keeps its network across a restart, and that its holder is removed when it
// has ended.
func TestNamespaceAfterCrash(t *testing.T) {
	t.Parallel()
	n, c := newNamespaceNode(t), engineClient(t)
	task := n.task(t, "echo up; until [ -e go ]; do sleep 0.05; done; grep -q eth0 /proc/net/dev")
	n.start(t, task)
	if !n.joined(t, task) {
		t.Fatal("the job does not reuse the namespace")
	}
	next := n.restart(t)
	if err := next.Sweep(t.Context(), keepAll); err != nil {
		t.Fatal(err)
	}
	run, err := next.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	ofNode := make(client.Filters).Add("label", "narwhal.node="+string(n.node))
	eventually(t, "the removal of the holder and its image", func() bool {
		containers, listErr := c.ContainerList(t.Context(), client.ContainerListOptions{All: true, Filters: ofNode})
		images, err := c.ImageList(t.Context(), client.ImageListOptions{All: true, Filters: ofNode})
		return listErr == nil && err == nil && len(containers.Items)+len(images.Items) == 0
	})
}
