package executor

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

var systemdEngine = Engine{CgroupDriver: "systemd", CPU: 8000, CPULimit: true}

func (s *fakeSystemd) docker(node fsm.NodeID) *Docker {
	return &Docker{cfg: DockerConfig{Node: node, Pids: 64}, cgroups: unifiedCgroups(s.root), log: slog.New(slog.DiscardHandler)}
}

func sliceSetup(t *testing.T, build fsm.BuildID) *attemptSetup {
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: build, Seq: 2}, N: 1, Token: fsm.Token{Epoch: 3, Index: 4}}
	spec := &pipeline.Job{Resources: pipeline.Resources{CPU: 1000, Memory: 128 << 20}, Services: []pipeline.Service{{}}}
	return &attemptSetup{t: Task{Ref: ref, Dir: t.TempDir(), Work: link.Work{Spec: spec}}, engine: systemdEngine}
}

func mustCreateSlice(t *testing.T, d *Docker, s *attemptSetup) string {
	t.Helper()
	slice, err := d.createCgroup(t.Context(), s)
	if err != nil || strings.Count(slice, "-") != 1 { // each dash adds a parent slice, which nothing would remove
		t.Fatalf("createCgroup = %q, %v; want a child of system.slice", slice, err)
	}
	return slice
}

func writeCgroupFile(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestNoOutcomeWhileTheHostIsStopping(t *testing.T) {
	manager, task := newFakeSystemd(t), sliceSetup(t, 1).t
	for state, want := range map[string]error{"running": nil, "degraded": nil, "stopping": errHostStopping} {
		manager.change(func() { manager.state = state })
		if err := manager.docker("n-1").checkShutdown(t.Context(), task); !errors.Is(err, want) {
			t.Errorf("%s: error = %v, want %v", state, err, want)
		}
	}
}

// cancelingWriter cancels a context at the first write.
type cancelingWriter context.CancelFunc

func (cancel cancelingWriter) Write(p []byte) (int, error) {
	cancel()
	return len(p), nil
}

func TestNoOutcomeAfterShutdownStopsTheEngine(t *testing.T) {
	manager := newFakeSystemd(t)
	manager.change(func() { manager.state = "stopping" })

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := &dockerRun{d: manager.docker("n-1"), t: sliceSetup(t, 1).t}
	r.d.log = slog.New(slog.NewTextHandler(cancelingWriter(cancel), nil)) // the first retry logs a warning

	if o, err := r.outcomeWithoutEngine(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("outcome = %+v, error = %v", o, err)
	}
}

func TestSliceHasTheJobsLimits(t *testing.T) {
	manager, s := newFakeSystemd(t), sliceSetup(t, 1)
	mustCreateSlice(t, manager.docker("n-1"), s)
	d := manager.docker("n-1") // after a restart, the attempt may start again
	slice := mustCreateSlice(t, d, s)
	want := map[string]string{
		"MemoryMax": "134217728", "MemorySwapMax": "0", "CPUQuotaPerSecUSec": "1000000", "CPUWeight": "25", "TasksMax": "64",
	}
	if got := manager.properties(slice); !maps.Equal(got, want) {
		t.Errorf("properties = %v, want %v", got, want)
	}

	group := d.attemptCgroup(s.t.Ref)
	err := d.applyLimits(t.Context(), group, limits{cpu: 333})
	want["CPUQuotaPerSecUSec"] = "340000"
	if got := manager.properties(slice); err != nil || !maps.Equal(got, want) {
		t.Errorf("after a new CPU limit: properties = %v, %v; want %v", got, err, want)
	}

	writeCgroupFile(t, filepath.Join(manager.root, engineSlice, slice), "memory.peak", "1234\n")
	writeCgroupFile(t, filepath.Join(manager.root, engineSlice, slice), "memory.events", "oom 0\n")
	var o fsm.Outcome
	if d.cgroups.addUsage(&o, group); o.PeakMemory != 1234 {
		t.Errorf("peak memory = %d, want that of the slice", o.PeakMemory)
	}

	if err := d.removeCgroup(t.Context(), s.t.Ref); err != nil || manager.properties(slice) != nil {
		t.Errorf("the slice remains; error = %v", err)
	}
}

func TestSweepStopsOnlyOrphanedSlices(t *testing.T) {
	manager, kept, orphan := newFakeSystemd(t), sliceSetup(t, 1), sliceSetup(t, 2)
	d := manager.docker("n")
	remains := map[string]bool{
		mustCreateSlice(t, d, kept): true, mustCreateSlice(t, d, orphan): false,
		mustCreateSlice(t, manager.docker("n-2"), orphan): true,
	}
	if err := d.sweepCgroups(t.Context(), func(ref fsm.AttemptRef) bool { return ref == kept.t.Ref }); err != nil {
		t.Fatal(err)
	}
	for slice, want := range remains {
		if got := manager.properties(slice) != nil; got != want {
			t.Errorf("%s exists: %t, want %t", slice, got, want)
		}
	}
}

func TestJobRunsIfSystemdRefusesItsSlice(t *testing.T) {
	manager, s := newFakeSystemd(t), sliceSetup(t, 1)
	manager.change(func() { manager.denies = true })
	if slice, err := manager.docker("n").createCgroup(t.Context(), s); slice != "" || err != nil {
		t.Errorf("createCgroup = %q, %v; want no parent and no error", slice, err)
	}
	if log, err := os.ReadFile(s.t.log()); err != nil || !strings.Contains(string(log), "AccessDenied") {
		t.Errorf("the job's log lacks the cause: %q, %v", log, err)
	}
}

func TestWeightOfASingleContainer(t *testing.T) {
	manager, s := newFakeSystemd(t), sliceSetup(t, 1)
	d := manager.docker("n")
	s.t.Work.Spec.Services = nil
	if slice, err := d.createCgroup(t.Context(), s); slice != "" || err != nil {
		t.Errorf("createCgroup = %q, %v; want no parent", slice, err)
	}
	manager.change(func() { manager.manage("StartTransientUnit", []any{"docker-a.scope", "", [][]any{}}) })
	dir := filepath.Join(manager.root, engineCgroup, "b")
	writeCgroupFile(t, dir, "cpu.weight", "10")
	for _, id := range []string{"a", "b"} {
		(&dockerRun{d: d, t: s.t, id: id}).correctWeight(t.Context(), d.cpuCapacity(s.engine))
	}
	want := map[string]string{"CPUWeight": "25", "MemoryMax": "134217728", "MemorySwapMax": "0"}
	if got := manager.properties("docker-a.scope"); !maps.Equal(got, want) {
		t.Errorf("systemd driver: properties = %v, want %v", got, want)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "cpu.weight")); string(got) != "25" {
		t.Errorf("cgroupfs driver: weight = %q, %v; want 25", got, err)
	}
}

func TestJobWithDevicesGetsASlice(t *testing.T) {
	manager, s := newFakeSystemd(t), sliceSetup(t, 1)
	s.t.Work.Spec.Services, s.t.Work.Spec.Steps = nil, []pipeline.Step{{}}
	s.t.Work.Spec.Host = &pipeline.HostAccess{GPUs: 1}
	mustCreateSlice(t, manager.docker("n"), s)
}

func TestTotalLimitWarning(t *testing.T) {
	writable, cgroupfs := unifiedCgroups(newFakeSystemd(t).root), Engine{CgroupDriver: "cgroupfs"}
	for name, c := range map[string]struct {
		cgroups cgroups
		engine  Engine
		want    EngineWarnings
	}{
		"systemd":             {writable, systemdEngine, 0},
		"cgroupfs":            {writable, cgroupfs, 0},
		"systemd, read-only":  {cgroups{v2: true}, systemdEngine, noTotalLimit},
		"cgroupfs, read-only": {cgroups{}, cgroupfs, noTotalLimit},
		"systemd, cgroup v1":  {cgroups{roots: writable.roots}, systemdEngine, noTotalLimit},
		"in a container":      {unifiedCgroups(t.TempDir()), systemdEngine, noTotalLimit},
		"rootless":            {writable, Engine{CgroupDriver: "systemd", Rootless: true}, noTotalLimitRootless},
	} {
		if got := c.cgroups.totalLimitWarning(t.Context(), c.engine); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got.Texts(), c.want.Texts())
		}
		if got := c.cgroups.canCreateParents(c.engine); got != (c.want == 0) {
			t.Errorf("%s: canCreateParents = %t, which contradicts the warning", name, got)
		}
	}
}

func TestDelegatedCgroup(t *testing.T) {
	const unit, all = "/system.slice/narwhal.service", "cpuset cpu io memory pids\n"
	manager := newFakeSystemd(t)
	for name, c := range map[string]struct {
		own, controllers, killMode string
		member                     int
		want                       EngineWarnings
	}{
		"started by systemd":     {unit, all, "mixed", os.Getpid(), 0},
		"already moved":          {unit + "/node", all, "mixed", 0, 0},
		"missing controller":     {unit, "cpuset memory pids\n", "mixed", os.Getpid(), noJobCgroups},
		"shared with the parent": {unit, all, "mixed", os.Getppid(), noJobCgroups},
		"leaves processes":       {unit, all, "process", os.Getpid(), noJobCgroupsKillMode},
	} {
		root := t.TempDir()
		dir := filepath.Join(root, unit)
		writeCgroupFile(t, dir, "cgroup.controllers", c.controllers)
		writeCgroupFile(t, dir, "cgroup.procs", strconv.Itoa(c.member))
		manager.change(func() { manager.killMode = c.killMode })
		found := delegatedCgroups(root, "0::"+c.own+"\n")
		if got := found.check(t.Context()); got != c.want || got == 0 && found.roots["memory"] != dir {
			t.Errorf("%s: got %v, %q; want %q", name, found.roots, got.Texts(), c.want.Texts())
		}
	}
}

func TestKillModeFromSystemctl(t *testing.T) {
	const system, user = "/system.slice/n.service", "/user.slice/user-1000.slice/user@1000.service/app.slice/n.service"
	for name, c := range map[string]struct {
		own, systemctl string
		hasBus         bool
		want           string
	}{
		"no bus":                   {own: system, systemctl: `[ "$1" != --user ] && echo mixed`},
		"no bus, leaves processes": {own: system, systemctl: "echo process", want: "leaves processes"},
		"user unit":                {own: user, systemctl: `[ "$1" = --user ] && echo none`, hasBus: true, want: "leaves processes"},
		"no answer":                {own: system, systemctl: "exit 1", want: "cannot read"},
		"empty answer":             {own: system, systemctl: "echo", want: "cannot read"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("PATH", root)
			t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+filepath.Join(root, "missing"))
			if c.hasBus {
				newFakeSystemd(t)
			}
			if err := os.WriteFile(filepath.Join(root, "systemctl"), []byte("#!/bin/sh\n"+c.systemctl), 0o755); err != nil {
				t.Fatal(err)
			}
			writeCgroupFile(t, filepath.Join(root, c.own), "cgroup.controllers", "cpu memory pids")
			got := strings.Join(delegatedCgroups(root, "0::"+c.own).check(t.Context()).Texts(), "")
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestJobCgroupInADelegatedSubtree(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	c := processCgroups{cgroups: unifiedCgroups(dir), delegated: true}
	if roots := c.usable().roots; len(roots) > 0 {
		t.Errorf("usable before vacate: %v", roots)
	}
	if err := c.vacate(); err != nil {
		t.Fatal(err)
	}
	if err := c.usable().create("narwhal-n/job", limits{memory: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"node/cgroup.procs":                    strconv.Itoa(os.Getpid()),
		"cgroup.subtree_control":               "+memory +cpu +pids",
		"narwhal-n/cgroup.subtree_control":     "+memory +cpu +pids",
		"narwhal-n/job/cgroup.subtree_control": "", // otherwise no step could join it
		"narwhal-n/job/memory.max":             "67108864",
	} {
		if got, _ := os.ReadFile(filepath.Join(dir, file)); string(got) != want {
			t.Errorf("%s = %q, want %q", file, got, want)
		}
	}
}

func TestEveryWarningHasACauseAndAFix(t *testing.T) {
	texts := (noJobCgroupsUnknownKillMode<<1 - 1).Texts()
	if len(texts) != len(warningTexts) {
		t.Errorf("%d bits for %d texts", len(texts), len(warningTexts))
	}
	for _, text := range texts {
		if strings.Count(text, "; ") != 1 { // doctor splits the text there
			t.Errorf("%q does not have exactly two parts", text)
		}
	}
}
