package executor_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	dockernetwork "github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// greetingServer responds to every connection on port 9000 with one line.
const greetingServer = `echo "$GREETING" > /tmp/answer; while :; do nc -l -p 9000 < /tmp/answer; done`

func shellService(name, script string, ready *pipeline.Ready) pipeline.Service {
	return pipeline.Service{Name: name, Image: busybox, Command: []string{"sh", "-c", script}, Ready: ready}
}

// queryService returns a script that connects to a service by name. It uses nslookup, because other commands of
// Debian's static busybox cannot resolve names.
func queryService(name string) string {
	return `ip=$(nslookup ` + name + ` 2>/dev/null | sed -n 's/^Address[^:]*: *\(10[.0-9]*\).*/\1/p' | tail -n 1)
		until [ -s /tmp/got ]; do nc -w 2 "$ip" 9000 < /dev/null > /tmp/got || sleep 0.05; done; cat /tmp/got`
}

// systemLog returns narwhal's own lines in the job log.
func systemLog(t *testing.T, task executor.Task) string {
	t.Helper()
	lines, err := joblog.Read(filepath.Join(task.Dir, supervise.LogFile), 0, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, l := range lines {
		if l.Step < 0 && !l.Command {
			b.WriteString(l.Text + "\n")
		}
	}
	return b.String()
}

// nodeResources returns the names of a node's containers and networks.
func nodeResources(t *testing.T, c *client.Client, node fsm.NodeID) (list []string) {
	t.Helper()
	args := make(client.Filters).Add("label", "narwhal.node="+string(node))
	containers, err := c.ContainerList(t.Context(), client.ContainerListOptions{All: true, Filters: args})
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range containers.Items {
		list = append(list, found.Names[0])
	}
	networks, err := c.NetworkList(t.Context(), client.NetworkListOptions{Filters: args})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range networks.Items {
		list = append(list, n.Name)
	}
	return list
}

func TestServices(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, queryService("db"), "echo up; while [ ! -e go ]; do sleep 0.05; done")
	db := shellService("db", "sleep 0.3; echo starting; touch /tmp/ready; "+greetingServer, &pipeline.Ready{Command: []string{"test", "-e", "/tmp/ready"}, Timeout: testTimeout})
	db.Env = map[string]string{"GREETING": "hello from db"}
	task.Work.Spec.Services = []pipeline.Service{db, shellService("idle", "sleep 600", nil)}
	run := h.start(t, task)
	waitForLine(t, task, "up")
	args := make(client.Filters).Add("label", "narwhal.token="+task.Ref.Token.String(), "narwhal.role=service")
	found, err := c.ContainerList(t.Context(), client.ContainerListOptions{Filters: args})
	if err != nil || len(found.Items) != 2 {
		t.Fatalf("services: %v, %v", found.Items, err)
	}
	for _, label := range []string{"narwhal.cluster", "narwhal.node", "narwhal.build", "narwhal.job", "narwhal.attempt"} {
		if found.Items[0].Labels[label] == "" {
			t.Errorf("a service has no label %s", label)
		}
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); !strings.HasPrefix(got, "hello from db\n") {
		t.Errorf("output = %q", got)
	}
	if left := nodeResources(t, c, h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

func TestServiceNotReady(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	probe := func(d time.Duration) *pipeline.Ready { return &pipeline.Ready{Command: []string{"false"}, Timeout: d} }
	for name, tc := range map[string]struct {
		service pipeline.Service
		message string
		output  string
	}{
		"exits at once": {shellService("db", "echo no such table; exit 3", probe(testTimeout)), "service db exited with code 3 before it was ready", "no such table"},
		"exits later":   {shellService("db", "sleep 1.5; echo no disk; exit 4", probe(testTimeout)), "service db exited with code 4 before it was ready", "no disk"},
		"times out": {shellService("db", "echo replaying; sleep 600", probe(4*time.Second)),
			"service db was not ready within 4s: its ready command", "replaying"},
		"exits before its port is open": {shellService("db", "sleep 1; echo no port; exit 5", &pipeline.Ready{Port: 9000, Timeout: testTimeout}),
			"service db exited with code 5 before it was ready", "no port"},
	} {
		t.Run(name, func(t *testing.T) {
			task := h.task(t, "echo not reached")
			task.Work.Spec.Services = []pipeline.Service{tc.service}
			expect(t, h.run(t, task), fsm.Errored, fsm.CauseFailure, tc.message)
			if got := stepOutput(t, task); got != "" {
				t.Errorf("output = %q, want none", got)
			}
			if got := systemLog(t, task); !strings.Contains(got, "service db: "+tc.output) {
				t.Errorf("the service's output is not in the log:\n%s", got)
			}
		})
	}
	task := h.task(t, "echo not reached")
	task.Work.Spec.Services = []pipeline.Service{{Name: "db", Image: busybox, Command: []string{"no-such-program"}}}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "service db (image "+busybox)
	if left := nodeResources(t, c, h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

func TestServiceOpensItsPort(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, queryService("db"))
	db := shellService("db", "sleep 1; "+greetingServer, &pipeline.Ready{Port: 9000, Timeout: testTimeout})
	db.Env = map[string]string{"GREETING": "open"}
	task.Work.Spec.Services = []pipeline.Service{db}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "open\n" {
		t.Errorf("output = %q", got)
	}
}

// TestServicesShareTheJobsMemory checks that the memory limit applies to the job and its services together.
func TestServicesShareTheJobsMemory(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const hog = "dd if=/dev/zero bs=100M count=1" // allocates one 100 MiB buffer
	task := h.task(t, hog+" > /dev/null")
	task.Work.Spec.Resources.Memory = 150 << 20
	expect(t, h.run(t, task), fsm.Passed, "", "")
	task = h.task(t, hog+" > /dev/null")
	task.Work.Spec.Resources.Memory = 150 << 20
	task.Work.Spec.Services = []pipeline.Service{shellService("db", hog+" | { read -n 1 x; touch /tmp/full; sleep 600; }",
		&pipeline.Ready{Command: []string{"test", "-e", "/tmp/full"}, Timeout: testTimeout})}
	if o := h.run(t, task); o.Status == fsm.Passed || o.PeakMemory < 140<<20 {
		t.Errorf("outcome of job and service together = %+v; want a failure at the limit", o)
	}
	for _, pattern := range []string{"*/docker/narwhal-", "docker/narwhal-", "system.slice/system-narwhal_"} {
		node := strings.ReplaceAll(string(task.Node), "-", "?")
		if left, err := filepath.Glob("/sys/fs/cgroup/" + pattern + node + "_*"); len(left) > 0 || err != nil {
			t.Errorf("remaining cgroups: %v, %v", left, err)
		}
	}
}

// TestManyNetworks runs more jobs with services than the 31 networks that the engine's default pools allow. Its 128
// containers take minutes.
func TestManyNetworks(t *testing.T) {
	h, c := newDocker(t), engineClient(t)
	const count = 64
	tasks := make([]executor.Task, count)
	runs := make([]executor.Run, count)
	var wg sync.WaitGroup
	slots := make(chan struct{}, 8)
	errs := make([]error, count)
	for i := range count {
		tasks[i] = h.task(t, "echo up; while [ ! -e go ]; do sleep 0.5; done")
		tasks[i].Work.Spec.Resources.Memory = 40 << 20
		tasks[i].Work.Spec.Timeout = time.Hour
		tasks[i].Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 6000", nil)}
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			runs[i], errs[i] = h.ex.Start(t.Context(), tasks[i])
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		waitForLine(t, task, "up")
	}
	if nets, err := h.ex.(*executor.Docker).Networks(t.Context()); err != nil || len(nets) < count {
		t.Errorf("%d networks, %v", len(nets), err)
	}
	for _, task := range tasks {
		touch(t, filepath.Join(task.Workspace, "go"))
	}
	for i := range count {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
			defer cancel()
			o, err := runs[i].Wait(ctx)
			if err != nil || o.Status != fsm.Passed {
				errs[i] = fmt.Errorf("job %d: %+v, %w", i, o, err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
	if left := nodeResources(t, c, h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

// TestForeignSubnetsAreAvoided checks that allocation skips a subnet of the pool that another network uses.
func TestForeignSubnetsAreAvoided(t *testing.T) {
	c := engineClient(t)
	taken := "narwhal-test-" + string(newNode())
	_, err := c.NetworkCreate(t.Context(), taken, client.NetworkCreateOptions{
		Driver: "bridge", IPAM: &dockernetwork.IPAM{Config: []dockernetwork.IPAMConfig{{Subnet: netip.MustParsePrefix("10.214.0.0/22")}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := c.NetworkRemove(context.Background(), taken, client.NetworkRemoveOptions{}); err != nil {
			t.Error(err)
		}
	})
	pool := netip.MustParsePrefix("10.214.0.0/21")
	h := newDocker(t, func(c *executor.DockerConfig) { c.ServicePool = pool })
	task := h.task(t, "hostname -i")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	addr, err := netip.ParseAddr(strings.TrimSpace(stepOutput(t, task)))
	if err != nil || !netip.MustParsePrefix("10.214.4.0/22").Contains(addr) {
		t.Errorf("the job's address is %s, %v; want one in 10.214.4.0/22", addr, err)
	}
	// The pool is full now: the node's network has the other half.
	task = h.task(t, "true")
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", nil)}
	if _, err := h.ex.Start(t.Context(), task); err == nil || !strings.Contains(err.Error(), "no addresses are left") {
		t.Errorf("Start with a full pool: error = %v", err)
	}
}

func TestIsJobAddress(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	d := h.ex.(*executor.Docker)
	task := h.task(t, "hostname -i; echo up; sleep 600")
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", nil)}
	run := h.start(t, task)
	waitForLine(t, task, "up")
	addr := netip.MustParseAddr(strings.Fields(stepOutput(t, task))[0])
	fresh, err := executor.NewDocker(*h.docker, logger(t)) // simulates a restart
	if err != nil {
		t.Fatal(err)
	}
	if fresh.IsJobAddress(addr) {
		t.Error("IsJobAddress is true before Networks was called")
	}
	if _, err := fresh.Networks(t.Context()); err != nil {
		t.Fatal(err)
	}
	for name, d := range map[string]*executor.Docker{"the original executor": d, "the restarted executor": fresh} {
		if !d.IsJobAddress(addr) || !d.IsJobAddress(netip.AddrFrom16(addr.As16())) {
			t.Errorf("%s does not recognize the job address %s", name, addr)
		}
		for _, other := range []string{"127.0.0.1", "192.0.2.9", "::1", "fe80::1"} {
			if d.IsJobAddress(netip.MustParseAddr(other)) {
				t.Errorf("%s treats %s as a job address", name, other)
			}
		}
	}
	stop(t, run, time.Second)
	wait(t, run)
	if d.IsJobAddress(addr) {
		t.Error("IsJobAddress is still true after the network was removed")
	}
	if err := fresh.Close(); err != nil {
		t.Error(err)
	}
	if left := nodeResources(t, c, h.node); len(left) > 0 {
		t.Errorf("a job with services must not create the node's network; resources = %q", left)
	}
}

// TestServiceExitsDuringJob checks that a failed job's message names a service that exited. Nothing waits for that
// service, so the failure would otherwise be unexplained.
func TestServiceExitsDuringJob(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const untilGone = "while nslookup db >/dev/null 2>&1; do sleep 0.1; done; sleep 1; exit 4" // the name stops resolving when the service exits
	task := h.task(t, untilGone)
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "echo no disk >&2; exit 7", nil), shellService("other", "echo no such table; sleep 600", nil)}
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "exited with code 4; service db exited with code 7 while the job was running")
	waitForLogText(t, task, "service db: no disk")
	waitForLogText(t, task, "service other: no such table")

	task = h.task(t, untilGone)
	task.Work.Spec.Resources.Memory = 64 << 20
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "exec tail /dev/zero", nil)}
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "service db was killed for exceeding the job's memory limit while the job was running")

	task = h.task(t, "sleep 1") // a passing job is not affected
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "exit 7", nil)}
	expect(t, h.run(t, task), fsm.Passed, "", "")
}

// TestSecretsInServiceOutput checks that secrets are masked in service output, where they may appear after a step
// sets a password. If they cannot be masked, the output is omitted.
func TestSecretsInServiceOutput(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	failing := func() executor.Task {
		task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.02; done; exit 4")
		task.Work.Spec.Secrets = []string{"PASSWORD", "KEY"}
		task.Secrets = map[string]string{"PASSWORD": "s3cr3t-t0k3n", "KEY": "first line\nab\nlast line"}
		task.Work.Spec.Services = []pipeline.Service{shellService("db", `echo "ALTER USER app PASSWORD 's3cr3t-t0k3n'"; printf 'first line\nab\nlast line\n'; touch /tmp/said; sleep 600`,
			&pipeline.Ready{Command: []string{"test", "-e", "/tmp/said"}, Timeout: testTimeout})}
		return task
	}
	task := failing()
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "exited with code 4")
	if got := systemLog(t, task); !strings.Contains(got, "service db: ALTER USER app PASSWORD '***'\nservice db: ***\n") {
		t.Errorf("system log:\n%s", got)
	}

	task = failing()
	h.startInKilledProcess(t, task)
	task.Secrets = nil // the restarted narwhal cannot decrypt them
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Failed, fsm.CauseFailure, "exited with code 4")
	if got := systemLog(t, task); strings.Contains(got, "service db:") || !strings.Contains(got, "service output is omitted") {
		t.Errorf("system log:\n%s", got)
	}
}

func TestJobBeginsOnlyWithAPermit(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	db := shellService("db", "sleep 600", nil)

	for _, services := range [][]pipeline.Service{nil, {db}} {
		task := h.task(t, "echo deployed")
		task.Work.Spec.Services = services

		refused := errors.New("refused")
		_, err := h.ex.(*executor.Docker).StartWhen(t.Context(), task, func(ctx context.Context) error {
			args := make(client.Filters).Add("label", "narwhal.token="+task.Ref.Token.String(), "narwhal.role=service")
			found, err := c.ContainerList(ctx, client.ContainerListOptions{Filters: args})
			if err != nil || len(found.Items) != len(services) {
				t.Errorf("running services: %v, %v", found.Items, err)
			}
			return refused
		})
		if !errors.Is(err, refused) || task.StepStarted() {
			t.Errorf("%d services: got %v, and a step has started: %t", len(services), err, task.StepStarted())
		}
	}

	task := h.task(t, "echo deployed")
	task.Work.Spec.Services = []pipeline.Service{db}
	run, err := h.ex.(*executor.Docker).StartWhen(t.Context(), task, func(context.Context) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Passed, "", "")
}
