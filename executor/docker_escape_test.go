package executor_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

// Each test in this file has a job try one way to escape from its container or to leak data. The job prints "held"
// if it was blocked, and "got out" if it succeeded.

// expectOutput runs the script as a job and checks that it passes with exactly the wanted output.
func expectOutput(t *testing.T, h *harness, script, want string) executor.Task {
	t.Helper()
	task := h.task(t, script)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
	return task
}

const reportEscape = "; then echo got out; else echo held; fi"

func TestEscapeHostLoopback(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	expectOutput(t, newDocker(t), "if nc -w 2 127.0.0.1 "+port+" < /dev/null 2>/dev/null"+reportEscape, "held\n")
}

// TestEscapeGateway checks that IsJobAddress recognizes a job that connects to the node's ports through the bridge's
// gateway.
func TestEscapeGateway(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp4", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	h := newDocker(t)
	peers := make(chan net.Addr, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			peers <- conn.RemoteAddr()
			_ = conn.Close()
		}
	}()
	task := h.task(t, `gw=$(ip route | sed -n 's/default via \([0-9.]*\).*/\1/p'); nc -w 2 $gw `+port+` < /dev/null || true`)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	select {
	case peer := <-peers:
		if addr := netip.MustParseAddrPort(peer.String()).Addr(); !h.ex.(*executor.Docker).IsJobAddress(addr) {
			t.Errorf("IsJobAddress(%s) = false for a connection from a job", addr)
		}
	default: // the host's firewall blocked the job
	}
}

// TestEscapeNodePorts checks that SetFirewall blocks exactly the given ports, including on a network from a release
// that had no firewall.
func TestEscapeNodePorts(t *testing.T) {
	c := engineClient(t)
	found, err := c.NetworkInspect(t.Context(), "bridge", client.NetworkInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	host := found.Network.IPAM.Config[0].Subnet.Masked().Addr().Next()
	for name, old := range map[string]bool{"new network": false, "network of an older release": true} {
		t.Run(name, func(t *testing.T) {
			h := newDocker(t)
			if old {
				if _, err := c.NetworkCreate(t.Context(), "narwhal-"+string(h.node), client.NetworkCreateOptions{
					Labels: map[string]string{"narwhal.cluster": cluster, "narwhal.node": string(h.node), "narwhal.role": "node"},
				}); err != nil {
					t.Fatal(err)
				}
			}
			var ports []netip.AddrPort
			for range 2 {
				l, err := net.Listen("tcp", netip.AddrPortFrom(host, 0).String())
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = l.Close() }()
				go func() {
					for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
						_ = conn.Close()
					}
				}()
				ports = append(ports, netip.MustParseAddrPort(l.Addr().String()))
			}
			d := h.ex.(*executor.Docker)
			if err := d.SetFirewall(t.Context(), ports[:1], nil); err != nil {
				t.Fatal(err)
			}
			task := h.task(t, fmt.Sprintf("for p in %d %d; do nc -w 2 %s $p </dev/null 2>&1 | grep -o refused || echo reached; done", ports[0].Port(), ports[1].Port(), host))
			expect(t, h.run(t, task), fsm.Passed, "", "")
			if got := stepOutput(t, task); got != "refused\nreached\n" {
				t.Errorf("output = %q", got)
			}
			if err := d.RemoveNetwork(t.Context()); err != nil {
				t.Error(err)
			}
			if tables, err := exec.Command("nft", "list", "tables").Output(); err != nil || strings.Contains(string(tables), strings.ReplaceAll(string(h.node), "-", "_")) {
				t.Errorf("the node's table was not removed: %s, %v", tables, err)
			}
		})
	}
}

func TestEscapeEngineSocket(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "if ls /var/run/docker.sock /run/docker.sock /run/containerd 2>/dev/null"+reportEscape, "held\n")
}

func TestEscapeNetworkOfAnotherJob(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	server := h.task(t, "hostname -i; echo up; sleep 600")
	server.Work.Spec.Services = []pipeline.Service{shellService("db", `hostname -i > /tmp/answer; while :; do nc -l -p 9000 < /tmp/answer; done`, nil)}
	server.Work.Spec.Steps[0].Command = []string{queryService("db") + "; echo up; sleep 600"}
	run := h.start(t, server)
	waitForLine(t, server, "up")
	ip := strings.Fields(stepOutput(t, server))[0]
	for name, services := range map[string][]pipeline.Service{"without services": nil, "with services": {shellService("own", "sleep 600", nil)}} {
		t.Run(name, func(t *testing.T) {
			task := h.task(t, "if nc -w 2 "+ip+" 9000 < /dev/null 2>/dev/null"+reportEscape+"; nslookup db >/dev/null 2>&1 && echo found || echo no name")
			task.Work.Spec.Services = services
			expect(t, h.run(t, task), fsm.Passed, "", "")
			if got := stepOutput(t, task); got != "held\nno name\n" {
				t.Errorf("output = %q", got)
			}
		})
	}
	stop(t, run, time.Second)
	wait(t, run)
}

func TestEscapeCapabilities(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "sed -n 's/Cap\\(Prm\\|Eff\\|Bnd\\|Amb\\):\\t/\\1 /p' /proc/self/status",
		"Prm 00000000000004eb\nEff 00000000000004eb\nBnd 00000000000004eb\nAmb 0000000000000000\n")
}

// TestEscapeSetuid checks that no_new_privs is set. With it, a setuid-root program runs with the caller's
// privileges; see prctl(2).
func TestEscapeSetuid(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "grep NoNewPrivs /proc/self/status; id -u")
	task.Work.Spec.Image = deriveImage(t, "USER 1000:1000")
	wait(t, h.start(t, task))
	if got, want := stepOutput(t, task), "NoNewPrivs:\t1\n1000\n"; got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
}

func TestEscapeSeccomp(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "sed -n 's/Seccomp:\\t//p' /proc/self/status; if unshare -U true 2>/dev/null"+reportEscape, "2\nheld\n")
}

func TestEscapeForkBomb(t *testing.T) {
	h := newDocker(t, func(c *executor.DockerConfig) { c.Pids = 64 })
	task := h.task(t, "i=0; while [ $i -lt 200 ]; do sleep 100 & i=$((i+1)); done; echo got out")
	o := h.run(t, task)
	if o.Status == fsm.Passed || strings.Contains(stepOutput(t, task), "got out") {
		t.Errorf("200 processes were started: %+v", o)
	}
}

func TestEscapeMemoryAndSwap(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "dd if=/dev/zero of=/dev/null bs=100M count=1; echo got out")
	task.Work.Spec.Resources.Memory = 64 << 20
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseOOM, "64 MiB")
	if o.PeakMemory < 48<<20 || o.PeakMemory > 64<<20 {
		t.Errorf("peak memory = %d bytes, want 48 to 64 MiB", o.PeakMemory)
	}
}

func TestEscapeMaskedPaths(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), `for f in /proc/kcore /proc/keys /proc/timer_list /sys/firmware/x; do if [ -s $f ]`+reportEscape+`; done
		for f in /proc/sys/kernel/core_pattern /proc/sys/vm/drop_caches /proc/sys/kernel/hostname; do if (echo 1 > $f) 2>/dev/null`+reportEscape+`; done
		if mkdir /sys/fs/cgroup/memory/x /sys/fs/cgroup/x 2>/dev/null`+reportEscape, strings.Repeat("held\n", 8))
}

func TestEscapeNarwhalBinary(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "if (echo x >> /narwhal/bin/narwhal) 2>/dev/null || rm -f /narwhal/bin/narwhal 2>/dev/null"+reportEscape, "held\n")
}

func TestEscapeOtherAttemptDir(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	other := h.task(t, "true")
	expectOutput(t, h, "if ls /narwhal/job/../../.. | grep -q "+filepath.Base(other.Dir)+" || ls "+other.Dir+" 2>/dev/null"+reportEscape, "held\n")
}

func TestEscapeDevices(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "if mknod /tmp/disk b 254 0 2>/dev/null"+reportEscape+"; ls /dev | grep -E '^(sd|vd|nvme|mem|kmsg|fuse|kvm)' || echo none", "held\nnone\n")
}

func TestEscapeMount(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "if mount -t tmpfs none /mnt 2>/dev/null || mount -t proc none /tmp 2>/dev/null || umount /narwhal/job/spec.json 2>/dev/null"+reportEscape, "held\n")
}

// TestEscapeSupervisor checks that steps cannot read the supervisor's memory, environment or descriptors, although
// they run as the same user.
func TestEscapeSupervisor(t *testing.T) {
	t.Parallel()
	expectOutput(t, newDocker(t), "for f in environ mem maps; do if cat /proc/1/$f >/dev/null 2>&1"+reportEscape+"; done; for f in /proc/1/fd/*; do [ -e $f ] && echo got out $f; done; echo held",
		strings.Repeat("held\n", 4))
}

// TestEscapeSecretLeftovers checks that delivering secrets leaves nothing that a step could use: no values, no
// socket and no writable tmpfs file. The step's own files, such as $NARWHAL_OUTPUT, are expected.
func TestEscapeSecretLeftovers(t *testing.T) {
	t.Parallel()
	secretDir := t.TempDir()
	h := newDocker(t, func(c *executor.DockerConfig) { c.SecretDir = secretDir })
	task := h.task(t, `if [ -e /narwhal/job/secrets ] || ls /narwhal/job/sock | grep -vxE 'control.sock|step-1.(env|output|summary|split)' ||
		grep /narwhal/job/secrets /proc/mounts`+reportEscape+`
		[ -z "$TOKEN" ] && echo not mine; echo up; while [ ! -e go ]; do sleep 0.05; done`)
	task.Work.Spec.Steps[0].Secrets = nil
	task.Secrets = map[string]string{"TOKEN": "s3cr3t-t0k3n"}
	run := h.start(t, task)
	waitForLine(t, task, "up")
	if files, err := filepath.Glob(filepath.Join(secretDir, "*")); err != nil || len(files) != 0 {
		t.Errorf("files in the secrets directory: %v, %v", files, err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "held\nnot mine\nup\n" {
		t.Errorf("output = %q", got)
	}
}

// TestEscapePlantedLinks checks that the node does not follow a job's symbolic links when it stops, adopts or
// removes the job.
func TestEscapePlantedLinks(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	victim := filepath.Join(t.TempDir(), "victim")
	if err := os.WriteFile(victim, []byte("whole"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(filepath.Dir(victim), "s"))
	if err != nil {
		t.Fatal(err)
	}
	connected := make(chan bool, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			connected <- true
			_ = conn.Close()
		}
	}()
	task := h.task(t, `for f in in journal log spec.json; do ln -sf `+victim+` /narwhal/job/$f 2>/dev/null && [ -L /narwhal/job/$f ] && echo got out $f; done
		ln -s `+victim+` /narwhal/job/out/artifacts.tar.zst; ln -s `+victim+` link
		rm -f /narwhal/job/sock/control.sock; ln -s `+l.Addr().String()+` /narwhal/job/sock/control.sock; echo up; sleep 600`)
	run := h.start(t, task)
	waitForLine(t, task, "up")
	stop(t, run, time.Second)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
	if _, err := h.ex.Adopt(t.Context(), task); err != nil {
		t.Error(err)
	}
	_ = l.Close()
	select {
	case <-connected:
		t.Error("the node followed a link to another socket")
	default:
	}
	if got := stepOutput(t, task); got != "up\n" {
		t.Errorf("output = %q", got)
	}
	if err := os.RemoveAll(task.Dir); err != nil {
		t.Error(err)
	}
	if data, err := os.ReadFile(victim); err != nil || string(data) != "whole" {
		t.Errorf("the link's target was changed: %q, %v", data, err)
	}
}

// TestEscapeDisk checks that a container's writable layer is limited if the storage driver supports that.
func TestEscapeDisk(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	e, err := executor.Detect(context.Background(), "")
	if err != nil {
		t.Fatal(err)
	}
	h := newDocker(t)
	task := h.task(t, "dd if=/dev/zero of=/big bs=1M count=64 2>/dev/null; echo got out")
	task.Work.Spec.Resources.Disk = 32 << 20
	o := h.run(t, task)
	if got := stepOutput(t, task); e.DiskLimit == strings.Contains(got, "got out") {
		t.Errorf("DiskLimit = %t, but output = %q, outcome = %+v", e.DiskLimit, got, o)
	}
}

// TestDetectReportsIsolation checks that Detect reports user namespaces correctly, because operators rely on it to
// judge the isolation.
func TestDetectReportsIsolation(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	e, err := executor.Detect(t.Context(), "")
	if err != nil || !e.Seccomp || e.CgroupDriver == "" {
		t.Fatalf("got %+v, %v", e, err)
	}
	want := "         0          0 4294967295\n"
	h := newDocker(t)
	task := h.task(t, "cat /proc/self/uid_map")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); (got == want) == (e.UserNS || e.Rootless) {
		t.Errorf("UserNS = %t and Rootless = %t, but the job's uid_map is %q", e.UserNS, e.Rootless, got)
	}
}
