package executor_test

// These tests replace dockerd with a script, so they need no image of an engine.

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// useSocket connects to the job's Docker socket, and ignores the result.
const useSocket = "/narwhal/bin/narwhal dial /var/run/docker.sock || true"

// scriptEngine returns an executor whose engines run a script, with its output in the workspace's file report.
func scriptEngine(t *testing.T, script string) *harness {
	dockerd := "#!/bin/sh\n{\n" + script + "\n} >/narwhal/src/report 2>&1\necho the script has ended\nexit 3\n"
	name := deriveWithFiles(t, map[string]string{"bin/dockerd": dockerd})
	return newDocker(t, func(c *executor.DockerConfig) {
		c.Dir = mountableDir(t)
		c.Builder = &executor.BuilderConfig{EngineImage: name}
	})
}

// report runs a job that starts its engine, and returns the output of the engine's script.
func (h *harness) report(t *testing.T) string {
	t.Helper()
	task := h.task(t, useSocket, "echo not reached")
	task.Work.Engine = true

	// A client that ignores the failure must not let the job pass, and the job must not be repeated.
	expect(t, h.run(t, task), fsm.Errored, "", "the job's Docker engine failed: dockerd exited with code 3: the script has ended")
	if out := stepOutput(t, task); strings.Contains(out, "not reached") {
		t.Errorf("the job continued without its engine:\n%s", out)
	}

	text, err := os.ReadFile(filepath.Join(task.Workspace, "report"))
	must(t, err)
	return string(text)
}

func TestPrivateEngineIsConfined(t *testing.T) {
	t.Parallel()
	h := scriptEngine(t, `
		awk '{ print "root is " ($2 > 65535 ? "unprivileged" : $2) }' /proc/self/uid_map
		grep -E '^(NoNewPrivs|Seccomp):' /proc/self/status
		echo "processes: $(ps -o args | grep -c '[s]upervise')"
		echo "memory: $(cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory.max 2>/dev/null)"
		denied() { if "$@" >/dev/null 2>&1; then echo "allowed: $*"; fi; }
		denied sh -c ': >>/proc/sys/kernel/core_pattern'
		denied sh -c ': >>/proc/sysrq-trigger'
		denied sh -c ': </proc/kcore'
		denied umount /narwhal/private
		denied umount -l /narwhal/private
		denied ls /narwhal/private/*
		mkdir /run/parent; denied mount --bind /narwhal /run/parent
		denied mknod /narwhal/src/disk b 7 0
		denied touch /bin/replaced
		denied test -e /narwhal/job/journal`)

	const want = "root is unprivileged\nNoNewPrivs:\t1\nSeccomp:\t2\nprocesses: 1\nmemory: 268435456\n"
	if got := h.report(t); got != want {
		t.Errorf("the engine reports:\n%s\nwant:\n%s", got, want)
	}

	must(t, h.dockerExecutor().RemoveNetwork(t.Context()))
	if left := nodeResources(t, engineClient(t), h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

func TestJobFirewallCoversPrivateEngine(t *testing.T) {
	bridge, err := engineClient(t).NetworkInspect(t.Context(), "bridge", client.NetworkInspectOptions{})
	must(t, err)
	host := bridge.Network.IPAM.Config[0].Subnet.Masked().Addr().Next()

	var ports []netip.AddrPort
	sources := make(chan string, 8)
	for range 2 {
		l, err := net.Listen("tcp", netip.AddrPortFrom(host, 0).String())
		must(t, err)
		defer func() { _ = l.Close() }()
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				sources <- conn.RemoteAddr().String()
				_ = conn.Close()
			}
		}()
		ports = append(ports, netip.MustParseAddrPort(l.Addr().String()))
	}

	h := scriptEngine(t, fmt.Sprintf(
		"for p in %d %d; do nc -w 5 %s $p </dev/null 2>&1 | grep -o refused || echo reached; done",
		ports[0].Port(), ports[1].Port(), host))
	must(t, h.dockerExecutor().SetFirewall(t.Context(), ports[:1], nil))
	t.Cleanup(func() { must(t, h.dockerExecutor().ClearFirewall(context.Background())) })

	if got := h.report(t); got != "refused\nreached\n" || len(sources) != 1 {
		t.Fatalf("the engine reports %q, and has opened %d connections", got, len(sources))
	}
	if source := netip.MustParseAddrPort(<-sources).Addr(); !h.dockerExecutor().IsJobAddress(source) {
		t.Errorf("the engine's connection comes from %s, which the node does not know as a job's address", source)
	}
}

func TestJobThatDoesNotUseItsEngineStartsNone(t *testing.T) {
	t.Parallel()
	h := newDocker(t, func(c *executor.DockerConfig) {
		c.PullPolicy = executor.PullNever
		c.Builder = &executor.BuilderConfig{EngineImage: "narwhal/absent:test"}
	})

	unused := h.task(t, "test -S /var/run/docker.sock; touch /tmp/a ~/b")
	unused.Work.Engine = true
	expect(t, h.run(t, unused), fsm.Passed, "", "")

	used := h.task(t, useSocket)
	used.Work.Engine = true
	expect(t, h.run(t, used), fsm.Errored, "", "the job's Docker engine failed: image narwhal/absent:test is not available")
}

func TestCheckPrivateEngine(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	h := newDocker(t)
	config := *h.docker
	config.Dir = mountableDir(t)
	must(t, config.CheckPrivateEngine(t.Context()))

	must(t, syscall.Mount("narwhal-test", config.Dir, "ramfs", 0, ""))
	defer func() { must(t, syscall.Unmount(config.Dir, syscall.MNT_DETACH)) }()
	if err := config.CheckPrivateEngine(t.Context()); err == nil || !strings.Contains(err.Error(), "ID-mapped mounts") {
		t.Errorf("on a file system without ID-mapped mounts, the check returns %v", err)
	}

	h.expectNoEngines(t)
	images, err := engineClient(t).ImageList(t.Context(), client.ImageListOptions{
		All: true, Filters: make(client.Filters).Add("label", "narwhal.node="+string(h.node)),
	})
	if err != nil || len(images.Items) != 0 {
		t.Errorf("the check has left %d images (%v)", len(images.Items), err)
	}
}
