package executor_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

func engineClient(t *testing.T) *client.Client {
	t.Helper()
	needs.Docker(t)
	c, err := client.New()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// deriveImage creates an image from busybox with a Dockerfile instruction, such as "USER 1000".
func deriveImage(t *testing.T, change string) string {
	t.Helper()
	return deriveWithFiles(t, nil, change)
}

func removeImageOnCleanup(t *testing.T, c *client.Client, name string) {
	t.Cleanup(func() {
		if _, err := c.ImageRemove(context.Background(), name, client.ImageRemoveOptions{Force: true}); err != nil {
			t.Error(err)
		}
	})
}

func TestDetect(t *testing.T) {
	needs.Docker(t)
	e, err := executor.Detect(t.Context(), "")
	if err != nil || e.CPU < 1000 || e.Memory < 1<<28 || e.API == "" || e.OS != "linux" {
		t.Errorf("got %+v, %v", e, err)
	}
	if _, err := executor.Detect(t.Context(), "unix:///no/such.sock"); err == nil || !strings.Contains(err.Error(), "/no/such.sock") {
		t.Errorf("Detect with a missing socket: error = %v, want it to name the path", err)
	}
}

func TestBinaryMustBeAProgram(t *testing.T) {
	cfg := executor.DockerConfig{Binary: "/etc/passwd", Cluster: cluster, Node: newNode()}
	if _, err := executor.NewDocker(cfg, logger(t)); err == nil || !strings.Contains(err.Error(), cfg.Binary) {
		t.Errorf("NewDocker error = %v, want it to name the binary", err)
	}
}

func TestContainerIsConfined(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	objects := filepath.Join(h.attempts, "objects")
	if err := os.MkdirAll(objects, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(objects, "pack"), []byte("borrowed\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	task := h.task(t, `grep -E 'Cap(Eff|Bnd)|NoNewPrivs|Seccomp:' /proc/self/status; ls /narwhal /narwhal/job
		cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/pids/pids.max /proc/self/oom_score_adj
		cat `+objects+`/pack`,
		"touch /narwhal/bin/narwhal || touch /narwhal/job/spec.json || touch "+objects+"/x || echo read-only",
		"ln -sf /etc/passwd /narwhal/job/log || rm -f /narwhal/job/journal || mv /narwhal/job/log /tmp || echo held",
		"mount -t tmpfs none /mnt || echo no mount", "ls /var/run/docker.sock || echo no socket")
	task.ObjectsDir = objects
	expect(t, h.run(t, task), fsm.Passed, "", "")
	got := stepOutput(t, task)
	for _, want := range []string{
		"CapBnd:\t00000000000004eb", "CapEff:\t00000000000004eb", "NoNewPrivs:\t1", "Seccomp:\t2",
		"bin\njob\nsrc\n", "in\njournal\nlog\nout\nsock\nspec.json\n", "\n268435456\n2048\n900\n", "borrowed\n",
		"\nread-only\n", "\nheld\n", "\nno mount\n", "\nno socket\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("missing %q in:\n%s", want, got)
		}
	}
}

func TestOutOfMemory(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	for name, command := range map[string]string{
		"the step itself": "exec tail /dev/zero",
		"a child":         "tail /dev/zero || exit 7",
	} {
		t.Run(name, func(t *testing.T) {
			task := h.task(t, "echo first", command)
			task.Work.Spec.Resources.Memory = 64 << 20
			o := h.run(t, task)
			expect(t, o, fsm.Failed, fsm.CauseOOM, "step s1: exceeded the memory limit of 64 MiB")
			if len(o.Steps) != 2 {
				t.Errorf("steps %+v", o.Steps)
			}
		})
	}
	task := h.task(t, "tail /dev/zero || echo got over it")
	task.Work.Spec.Resources.Memory = 64 << 20
	expect(t, h.run(t, task), fsm.Passed, "", "")
}

func TestForkBombIsContained(t *testing.T) {
	h := newDocker(t, func(c *executor.DockerConfig) { c.Pids = 64 })
	task := h.task(t, "f() { f | f & }; f; sleep 0.5; echo over")
	task.Work.Spec.Timeout = 10 * time.Second
	if o := h.run(t, task); !o.Status.Terminal() {
		t.Errorf("got %+v", o)
	}
	expect(t, h.run(t, h.task(t, "echo next")), fsm.Passed, "", "")
}

func TestUnavailableImage(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "true")
	task.Work.Spec.Image = "127.0.0.1:1/no/such:image"
	o := h.run(t, task)
	expect(t, o, fsm.Errored, fsm.CauseImagePull, "connection refused")
	task = h.task(t, "true")
	task.Work.Spec.Image = "Not A Name"
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "invalid reference format")
}

func TestImageWithoutShell(t *testing.T) {
	t.Parallel()
	c, name := engineClient(t), "narwhal/test:"+string(newNode())
	var empty bytes.Buffer
	w := tar.NewWriter(&empty)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "etc/", Typeflag: tar.TypeDir, Mode: 0o755}), w.Close()); err != nil {
		t.Fatal(err)
	}
	done, err := c.ImageImport(t.Context(), client.ImageImportSource{Source: &empty, SourceName: "-"}, name, client.ImageImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (&bytes.Buffer{}).ReadFrom(done); err != nil {
		t.Fatal(err)
	}
	_ = done.Close()
	removeImageOnCleanup(t, c, name)
	h := newDocker(t)
	task := h.task(t, "true")
	task.Work.Spec.Image = name
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "image "+name+" has no sh in its PATH: steps need a shell")
}

func TestImageWithNonRootUser(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "id -u; echo more >> given; mkdir -p dir/x; ./run.sh; touch /root/x || echo no root", "cat given")
	task.Work.Spec.Image = deriveImage(t, "USER 1000:1000")
	if err := os.Mkdir(filepath.Join(task.Workspace, "dir"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, mode := range map[string]os.FileMode{"given": 0o600, "run.sh": 0o700} {
		if err := os.WriteFile(filepath.Join(task.Workspace, name), []byte("#!/bin/sh\n"), mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("/etc/passwd", filepath.Join(task.Workspace, "link")); err != nil {
		t.Fatal(err)
	}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); !strings.HasPrefix(got, "1000\n") || !strings.HasSuffix(got, "#!/bin/sh\nmore\n") {
		t.Errorf("output = %q", got)
	}
	if info, err := os.Stat("/etc/passwd"); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("/etc/passwd: %v, %v", info.Mode(), err)
	}
}

func TestOrphansAreReaped(t *testing.T) {
	t.Parallel()
	h := newDocker(t)

	// An orphan is briefly a zombie whenever it exits, so the script waits until each is gone.
	task := h.task(t, `orphans=$(for i in 1 2 3 4 5 6 7 8; do (sleep 0.1 & echo /proc/$!); done); i=0
		left() { ls -d $orphans 2>/dev/null | wc -l; }
		while [ $(left) -gt 0 ] && [ $i -lt 600 ]; do sleep 0.1; i=$((i+1)); done; left`)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "0\n" {
		t.Errorf("zombies: %q", got)
	}
}

func TestJobsCannotReachEachOther(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	server := h.task(t, `(while :; do nc -l -p 9000 < /dev/null; done) &
		until nc -w 2 $(hostname -i) 9000 < /dev/null 2>/dev/null; do :; done
		hostname -i; echo up; wait`)
	run := h.start(t, server)
	waitForLine(t, server, "up")
	ip := regexp.MustCompile(`\d+\.\d+\.\d+\.\d+`).FindString(stepOutput(t, server))
	caller := h.task(t, "nc -w 2 "+ip+" 9000 < /dev/null && echo reached || echo not reached")
	expect(t, h.run(t, caller), fsm.Passed, "", "")
	if got := stepOutput(t, caller); !strings.HasSuffix(got, "not reached\n") {
		t.Errorf("one job reached another at %s: %q", ip, got)
	}
	stop(t, run, time.Second)
	wait(t, run)
}

func TestAdoptAfterNarwhalIsKilled(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]struct {
		command string
		status  fsm.Status
	}{
		"still running":    {"echo up; i=0; while [ ! -e go ]; do echo $i; i=$((i+1)); sleep 0.02; done; echo end", fsm.Passed},
		"already finished": {"echo up; echo end; exit 3", fsm.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			h := newDocker(t)
			task := h.task(t, end.command)
			h.startInKilledProcess(t, task)
			if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
				t.Fatal(err)
			}
			run, err := h.ex.Adopt(t.Context(), task)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(task.Workspace, "go"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			o := wait(t, run)
			if o.Status != end.status {
				t.Errorf("got %+v", o)
			}
			lines := strings.Split(strings.TrimSpace(stepOutput(t, task)), "\n")
			for i, line := range lines[1 : len(lines)-1] {
				if line != fmt.Sprint(i) {
					t.Fatalf("the log has a gap: line %d is %q", i, line)
				}
			}
			if lines[len(lines)-1] != "end" {
				t.Errorf("the log ends with %q", lines[len(lines)-1])
			}
			// A second Adopt, after the container is removed, returns the same outcome.
			again, err := h.ex.Adopt(t.Context(), task)
			if err != nil {
				t.Fatal(err)
			}
			if o2 := wait(t, again); o2.Status != o.Status || o2.LogBytes != o.LogBytes {
				t.Errorf("first outcome %+v, second outcome %+v", o, o2)
			}
			if _, err := h.ex.Adopt(t.Context(), h.task(t, "true")); !errors.Is(err, executor.ErrGone) {
				t.Errorf("Adopt of an unknown attempt: error = %v, want ErrGone", err)
			}
		})
	}
}

func TestNetworkIsRemovedAfterLastContainer(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	d := h.ex.(*executor.Docker)
	task := h.task(t, "echo up; sleep 600")
	r := h.start(t, task)
	waitForLine(t, task, "up")
	if err := d.RemoveNetwork(t.Context()); err != nil {
		t.Errorf("RemoveNetwork while a container is running: %v", err)
	}
	if found := nodeResources(t, c, h.node); len(found) != 2 {
		t.Errorf("resources = %q, want a container and its network", found)
	}
	if err := r.Stop(t.Context(), time.Second); err != nil {
		t.Fatal(err)
	}
	wait(t, r)
	if err := d.RemoveNetwork(t.Context()); err != nil {
		t.Error(err)
	}
	if left := nodeResources(t, c, h.node); len(left) > 0 {
		t.Errorf("leftover resources: %q", left)
	}
	expect(t, h.run(t, h.task(t, "echo again")), fsm.Passed, "", "")
}

func TestSweepIgnoresForeignContainers(t *testing.T) {
	t.Parallel()
	h, other := newDocker(t), newDocker(t)
	c := engineClient(t)
	foreign := func(labels map[string]string) string {
		created, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
			Config: &container.Config{Image: busybox, Labels: labels},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if _, err := c.ContainerRemove(context.Background(), created.ID, client.ContainerRemoveOptions{Force: true}); err != nil {
				t.Error(err)
			}
		})
		return created.ID
	}
	ids := []string{
		foreign(nil),
		foreign(map[string]string{"narwhal.cluster": "another", "narwhal.node": string(h.node)}),
		foreign(map[string]string{"narwhal.node": string(h.node)}),
		foreign(map[string]string{"narwhal.cluster": cluster, "narwhal.node": string(other.node)}),
	}
	kept, swept := h.task(t, "echo up; sleep 600"), h.task(t, "echo up; sleep 600")
	keptRun := h.start(t, kept)
	sweptRun := h.start(t, swept)
	waitForLine(t, kept, "up")
	waitForLine(t, swept, "up")
	if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == kept.Ref }); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, sweptRun), fsm.Errored, fsm.CauseNodeLost, "")
	for _, id := range ids {
		if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err != nil {
			t.Errorf("Sweep removed a foreign container: %v", err)
		}
	}
	if _, err := h.ex.Adopt(t.Context(), kept); err != nil {
		t.Errorf("Adopt of the kept attempt: %v", err)
	}
	if err := h.ex.Sweep(t.Context(), keepNone); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, keptRun), fsm.Errored, fsm.CauseNodeLost, "")
}

func TestStoppedFromOutside(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	grace := 60
	for caseName, end := range map[string]func(id string) error{
		"stopped": func(id string) error {
			_, err := c.ContainerStop(t.Context(), id, client.ContainerStopOptions{Timeout: &grace})
			return err
		},
		"killed": func(id string) error {
			_, err := c.ContainerKill(t.Context(), id, client.ContainerKillOptions{Signal: "SIGKILL"})
			return err
		},
	} {
		task := h.task(t, "trap 'echo tidied; exit 1' TERM; sh -c 'echo up; exec sleep 600' & wait")
		run := h.start(t, task)
		waitForLine(t, task, "up")
		if err := end(containerName(h, task)); err != nil {
			t.Fatal(err)
		}
		expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "")
		if handlerRan := strings.Contains(stepOutput(t, task), "tidied"); handlerRan != (caseName == "stopped") {
			t.Errorf("%s: SIGTERM handler ran = %v", caseName, handlerRan)
		}
	}
}

// TestStepContainerStoppedFromOutside checks that an external stop is distinguished from a step that stops its own
// container.
func TestStepContainerStoppedFromOutside(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo up; sleep 600")
	task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=another")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	grace := 60
	if _, err := c.ContainerStop(t.Context(), containerName(h, task)+"-satellite-s1", client.ContainerStopOptions{Timeout: &grace}); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "")
	task = h.task(t, "kill -37 1; sleep 600")
	task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=third")
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "the job stopped itself")
}

// TestJobStopsItself checks that a stop request from a step fails the job and does not count as a lost node. Common
// signals such as SIGTERM have no effect.
func TestJobStopsItself(t *testing.T) {
	t.Parallel()
	const message = "the job stopped itself"
	h := newDocker(t)
	for _, signal := range []string{"37", "TERM"} {
		expect(t, h.run(t, h.task(t, "kill -"+signal+" 1; sleep 600", "echo never")), fsm.Failed, fsm.CauseFailure, message)
	}
	task := h.task(t, "echo up; sleep 600")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	if err := supervise.RequestStop(t.Context(), filepath.Join(task.Dir, supervise.SocketsDir, supervise.ControlSocket), 0); err != nil { // as a step could
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Failed, fsm.CauseFailure, message)
	withStepContainer := h.task(t, "kill -HUP 1; kill -TERM -1 || kill -HUP -1 || echo on")
	withStepContainer.Work.Spec.Steps = append(withStepContainer.Work.Spec.Steps, pipeline.Step{Name: "beside", Image: deriveImage(t, "ENV MARK=another"), Command: []string{"kill -HUP 1; kill -TERM -1 || echo on"}})
	for range 2 {
		expect(t, h.run(t, withStepContainer), fsm.Passed, "", "")
	}
}

// TestStopContainerOfOlderRelease checks that Stop uses the container's own stop signal, which was SIGTERM in older
// releases.
func TestStopContainerOfOlderRelease(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo up; sleep 600")
	h.startInKilledProcess(t, task)
	id := containerName(h, task)
	found, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	removeContainer(t, id)
	found.Container.Config.Hostname, found.Container.Config.StopSignal = "", "SIGTERM"
	found.Container.Config.Entrypoint = []string{"sh", "-c", "trap 'touch told; exit 0' TERM; touch up; while :; do sleep 0.05; done"}
	clearDerivedSettings(found.Container.HostConfig)
	if _, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config:     found.Container.Config,
		HostConfig: found.Container.HostConfig,
		Name:       id,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.ContainerStart(t.Context(), id, client.ContainerStartOptions{}); err != nil {
		t.Fatal(err)
	}
	waitForFile(t, filepath.Join(task.Workspace, "up"))
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	stop(t, run, time.Hour)
	wait(t, run)
	if _, err := os.Stat(filepath.Join(task.Workspace, "told")); err != nil {
		t.Error(err)
	}
}

// TestEngineUnreachable checks that a job survives while the engine's socket is closed.
func TestEngineUnreachable(t *testing.T) {
	t.Parallel()
	proxy := newSocketProxy(t)
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = "unix://" + proxy.path })
	task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done; echo end")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	ended := make(chan fsm.Outcome, 1)
	go func() {
		o, err := run.Wait(t.Context())
		if err != nil {
			t.Error(err)
		}
		ended <- o
	}()
	proxy.close()
	if err := os.WriteFile(filepath.Join(task.Workspace, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	waitForLine(t, task, "end")
	select {
	case o := <-ended:
		t.Fatalf("Wait returned while the engine was unreachable: %+v", o)
	default:
	}
	if _, err := h.ex.Start(t.Context(), h.task(t, "true")); err == nil {
		t.Error("Start succeeded while the engine was unreachable")
	}
	proxy.open()
	select {
	case o := <-ended:
		expect(t, o, fsm.Passed, "", "")
	case <-time.After(testTimeout):
		t.Fatal("Wait did not return after the engine came back")
	}
}

// TestEngineHangs checks that Start fails, instead of blocking forever, if the engine accepts connections but never
// responds.
func TestEngineHangs(t *testing.T) {
	t.Parallel()
	proxy := newSocketProxy(t)
	proxy.hang()
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host, c.Answer = "unix://"+proxy.path, 100*time.Millisecond })
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if _, err := h.ex.Start(ctx, h.task(t, "true")); err == nil || ctx.Err() != nil {
		t.Errorf("Start error = %v, context error = %v; want a response timeout", err, ctx.Err())
	}
}

type socketProxy struct {
	path     string
	t        *testing.T
	mu       sync.Mutex
	hangs    bool // accept connections but never respond
	listener net.Listener
	conns    map[net.Conn]bool
}

func newSocketProxy(t *testing.T) *socketProxy {
	p := &socketProxy{path: filepath.Join(t.TempDir(), "sock"), t: t, conns: make(map[net.Conn]bool)}
	p.open()
	t.Cleanup(p.close)
	return p
}

func (p *socketProxy) open() {
	l, err := net.Listen("unix", p.path)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	p.listener = l
	p.mu.Unlock()
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			hangs := p.hangs
			if hangs {
				p.conns[in] = true
			}
			p.mu.Unlock()
			if hangs {
				continue
			}
			out, err := net.Dial("unix", "/var/run/docker.sock")
			if err != nil {
				_ = in.Close()
				continue
			}
			p.mu.Lock()
			p.conns[in], p.conns[out] = true, true
			p.mu.Unlock()
			for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
				go func() {
					buf := make([]byte, 32<<10)
					for {
						n, err := pair[0].Read(buf)
						if _, err := pair[1].Write(buf[:n]); err != nil || n == 0 {
							break
						}
						if err != nil {
							break
						}
					}
					_ = pair[1].Close()
				}()
			}
		}
	}()
}

func (p *socketProxy) hang() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hangs = true
}

func (p *socketProxy) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.listener.Close()
	for c := range p.conns {
		_ = c.Close()
	}
	clear(p.conns)
}

func TestNothingIsLeftInTheEngine(t *testing.T) {
	h, c := newDocker(t), engineClient(t)
	name := deriveImage(t, "VOLUME /data")
	before, err := c.VolumeList(t.Context(), client.VolumeListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	task := h.task(t, "echo x > /data/x; for i in 1 2 3; do echo $i; done")
	task.Work.Spec.Image = name
	expect(t, h.run(t, task), fsm.Passed, "", "")
	known := make(map[string]bool)
	for _, v := range before.Items {
		known[v.Name] = true
	}
	after, err := c.VolumeList(t.Context(), client.VolumeListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range after.Items {
		if !known[v.Name] {
			t.Errorf("volume %s was not removed", v.Name)
		}
	}
	if _, err := c.ContainerInspect(t.Context(), fmt.Sprintf("narwhal-%s-%s-1-%s", h.node, task.Ref.Job, task.Ref.Token), client.ContainerInspectOptions{}); !errdefs.IsNotFound(err) {
		t.Errorf("inspect container: error = %v, want not found", err)
	}
}

func TestForgedJournal(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, `echo '{"kind":"end","outcome":{"status":"passed","plan":{"name":"x"}}}' > /narwhal/job/journal; echo 'not a record' >> /narwhal/job/log; exit 1`)
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseFailure, "exited with code 1")
	if o.Plan != nil {
		t.Error("a forged plan was accepted")
	}
}

// TestJobFillsItsJournal checks that the outcome is still recorded, and that the oversized journal is compacted.
func TestJobFillsItsJournal(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, `yes '{"kind":"process","step":0,"pid":7}' | head -c 20000000 >> /narwhal/job/journal; printf torn >> /narwhal/job/journal; exit 3`)
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "exited with code 3")
	if info, err := os.Stat(filepath.Join(task.Dir, supervise.JournalFile)); err != nil || info.Size() > 1<<20 {
		t.Errorf("the journal has %d bytes, %v", info.Size(), err)
	}
	again, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, again), fsm.Failed, fsm.CauseFailure, "exited with code 3")

	task = h.task(t, `yes 'no record' | head -c 8000000 > junk; setsid sh -c 'while :; do cat junk >> /narwhal/job/journal; done' > /dev/null 2>&1 & sleep 0.3`)
	expect(t, h.run(t, task), fsm.Passed, "", "")
}

// TestContainerCreatedAfterCrash simulates an engine that finishes creating a container for a killed narwhal. That
// container never runs, and must not block the attempt.
func TestContainerCreatedAfterCrash(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo here")
	if _, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config: &container.Config{Image: busybox},
		Name:   containerName(h, task),
	}); err != nil {
		t.Fatal(err)
	}
	expect(t, h.run(t, task), fsm.Passed, "", "")

	// An unstarted container with services is not adopted but recreated with them, because a restarted engine does
	// not restart the services.
	task = h.task(t, "echo up; sleep 600")
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", &pipeline.Ready{Command: []string{"true"}, Timeout: testTimeout})}
	h.startInKilledProcess(t, task)
	found, err := c.ContainerInspect(t.Context(), containerName(h, task), client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	removeContainer(t, containerName(h, task))
	removeContainer(t, containerName(h, task)+"-service-db")
	clearDerivedSettings(found.Container.HostConfig)
	if _, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config:     found.Container.Config,
		HostConfig: found.Container.HostConfig,
		Name:       containerName(h, task),
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := h.ex.Adopt(t.Context(), task); !errors.Is(err, executor.ErrGone) {
		t.Errorf("Adopt without the service: error = %v, want ErrGone", err)
	}
	if left := nodeResources(t, c, h.node); len(left) != 1 {
		t.Errorf("resources = %q, want only the node's network", left)
	}
}

// TestNetworkCreatedAfterCrash simulates an engine that finishes creating a network for a killed narwhal while the
// next narwhal creates its own. Jobs must still find their network.
func TestNetworkCreatedAfterCrash(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	dial := c.Dialer()
	engine := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }}}
	createLate := func() { // uses raw HTTP, because the client rejects duplicate names
		t.Helper()
		body := fmt.Sprintf(`{"Name": "narwhal-%s", "Labels": {"narwhal.cluster": %q, "narwhal.node": %q, "narwhal.role": "node"}}`, h.node, cluster, h.node)
		response, err := engine.Post("http://docker/v1.41/networks/create", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if s := response.StatusCode; s != http.StatusCreated && s != http.StatusConflict { // newer engines reject the duplicate
			t.Fatalf("create network: %s", response.Status)
		}
	}
	createLate()
	task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.02; done")
	h.startInKilledProcess(t, task) // uses that network
	createLate()
	expect(t, h.run(t, h.task(t, "echo two")), fsm.Passed, "", "")
	if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
		t.Error(err)
	}
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if err := h.ex.Sweep(t.Context(), func(fsm.AttemptRef) bool { return false }); err != nil {
		t.Error(err)
	}
	if left := nodeResources(t, c, h.node); len(left) != 1 {
		t.Errorf("resources = %q, want only the node's network", left)
	}
}

// TestNetworksOfInterruptedSweep checks that RemoveNetwork also removes a job's network whose containers are already
// gone.
func TestNetworksOfInterruptedSweep(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo up; sleep 600")
	task.Work.Spec.Services = []pipeline.Service{shellService("idle", "sleep 600", nil)}
	h.startInKilledProcess(t, task)
	for _, name := range nodeResources(t, c, h.node) {
		if !strings.HasPrefix(name, "/") { // a network
			continue
		}
		if _, err := c.ContainerRemove(t.Context(), name, client.ContainerRemoveOptions{Force: true}); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.ex.(*executor.Docker).RemoveNetwork(t.Context()); err != nil {
		t.Error(err)
	}
	if left := nodeResources(t, c, h.node); len(left) > 0 {
		t.Errorf("leftover resources: %q", left)
	}
}
