package executor_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/pipeline"
)

func TestUsers(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const write = "id -u; echo >>file"
	task := h.task(t, write, write+"; touch /installed", write+"; ls /installed", write, write, write)
	job := task.Work.Spec
	job.Container = &pipeline.Container{User: "1000:1000"}
	job.Steps[1].Container = &pipeline.Container{User: "0"}
	job.Steps[2].Container = &pipeline.Container{User: "2000"}
	job.Steps[3].Image = deriveImage(t, "USER 3000")
	job.Steps[4].Image, job.Steps[4].Container = job.Steps[3].Image, &pipeline.Container{User: "4000"}
	wantPassed(t, task, h.run(t, task), "1000\n0\n2000\n/installed\n3000\n4000\n1000\n")

	task = h.task(t, "id -u")
	task.Work.Spec.Image, task.Work.Spec.Container = job.Steps[3].Image, &pipeline.Container{User: "0"}
	wantPassed(t, task, h.run(t, task), "0\n")

	task = h.task(t, "true")
	task.Work.Spec.Steps[0].Container = &pipeline.Container{User: "missing"}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "USER missing")
}

func TestServiceSettings(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "wget -qO- http://web:8080/facts")
	task.Work.Spec.Services = []pipeline.Service{{
		Name: "web", Image: deriveImage(t, `ENTRYPOINT ["false"]`), Ready: &pipeline.Ready{Port: 8080, Timeout: time.Minute},
		Container: &pipeline.Container{User: "1000", Workdir: "/dev/shm", Entrypoint: []string{"sh", "-c"}},
		Command:   []string{"(id -u; pwd) >facts; exec httpd -f -p 8080"},
	}}
	wantPassed(t, task, h.run(t, task), "1000\n/dev/shm\n")
}

func TestWorkdirAndEntrypoint(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]*harness{"docker": newDocker(t), "process": newProcess(t)} {
		t.Run(name, func(t *testing.T) { checkWorkdirAndEntrypoint(t, h) })
	}
}

func checkWorkdirAndEntrypoint(t *testing.T, h *harness) {
	const show = `echo "${PWD##*/} $VIA"`
	task := h.task(t, show, show, show, show)
	job := task.Work.Spec
	job.Container = &pipeline.Container{Workdir: "web", Entrypoint: []string{"./wrap", "job"}}
	job.Steps[1].Container = &pipeline.Container{Workdir: ".", Entrypoint: []string{""}}
	job.Steps[2].Container = &pipeline.Container{Workdir: "/dev", Entrypoint: []string{"env", "VIA=shell", "sh", "-ec"}}
	job.Steps[3].Command = []string{"echo first", show}
	if err := os.Mkdir(filepath.Join(task.Workspace, "web"), 0o755); err != nil {
		t.Fatal(err)
	}
	wrap := "#!/bin/sh\nexport VIA=$1; shift; exec \"$@\"\n"
	if err := os.WriteFile(filepath.Join(task.Workspace, "web", "wrap"), []byte(wrap), 0o755); err != nil {
		t.Fatal(err)
	}
	wantPassed(t, task, h.run(t, task), "web job\nsrc \ndev shell\nfirst\nweb job\n")

	for message, c := range map[string]pipeline.Container{
		"workdir web is not a directory":  {Workdir: "web"},
		"nope is not an executable file":  {Entrypoint: []string{"nope"}},
		"exited without running the step": {Entrypoint: []string{"true"}},
	} {
		task := h.task(t, "true")
		task.Work.Spec.Container = &c
		expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, message)
	}
	task = h.task(t, "exit 3")
	task.Work.Spec.Container = &pipeline.Container{Entrypoint: []string{"/bin/sh", "-c"}}
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "code 3")
}

func TestProcessExecutorRejectsContainerSettings(t *testing.T) {
	h := newProcess(t)
	task := h.task(t, "true")
	task.Work.Spec.Container = &pipeline.Container{User: "1000"}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "does not support user")
	task = h.task(t, "true")
	task.Work.Spec.Steps[0].Host = &pipeline.HostAccess{Docker: true}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "does not support docker")
	task = h.task(t, "true")
	task.Work.Spec.Host, task.Work.Spec.Container = &pipeline.HostAccess{GPUs: 1}, &pipeline.Container{Pull: pipeline.PullAlways}
	expect(t, h.run(t, task), fsm.Passed, "", "")
}

func TestWarmContainerIsNotUsedForAnotherProfile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := newPrimedWarm(t, func(c *executor.DockerConfig) { c.Allow = &pipeline.Allowlist{"volumes=" + dir} })
	waitForIdleContainer(t, engineClient(t), h.node)
	for output, job := range map[string]pipeline.Job{
		"1000\n":        {Container: &pipeline.Container{User: "1000"}},
		"0\n/mnt/dir\n": {Host: &pipeline.HostAccess{Volumes: []pipeline.Volume{{Source: dir, Target: "/mnt/dir"}}}},
	} {
		task := h.task(t, "id -u; ls -d /mnt/dir 2>/dev/null || true")
		task.Work.Spec.Container, task.Work.Spec.Host = job.Container, job.Host
		prepareWithoutClaim(t, h, task)
		wantPassed(t, task, h.run(t, task), output)
	}
}

func prepareWithoutClaim(t *testing.T, h *harness, task executor.Task) {
	t.Helper()
	if err := os.RemoveAll(task.Dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.dockerExecutor().Prepare(task))
	if _, err := os.Stat(task.Dir); err == nil {
		t.Error("the job has claimed a warm container")
	}
	if err := os.MkdirAll(task.Workspace, 0o755); err != nil {
		t.Fatal(err)
	}
}

func TestJobsPullPolicy(t *testing.T) {
	r := registrytest.New(t, "pa55")
	r.Release()
	dir, name := t.TempDir(), r.Host+"/private/shell:5"
	nodes := make(map[executor.PullPolicy]*harness)
	for i, c := range []struct {
		node          executor.PullPolicy
		job           pipeline.PullPolicy
		anonymous     bool
		workflow      bool // the image is a workflow's container
		passes, pulls bool
	}{
		{node: executor.PullIfNotPresent, job: pipeline.PullNever},
		{node: executor.PullNever, job: pipeline.PullAlways},
		{node: executor.PullIfNotPresent, job: pipeline.PullAlways, passes: true, pulls: true},
		{node: executor.PullIfNotPresent, job: pipeline.PullAlways, passes: true, pulls: true},
		{node: executor.PullIfNotPresent, job: pipeline.PullNever, passes: true},
		{node: executor.PullIfNotPresent, job: pipeline.PullNever, anonymous: true},
		{node: executor.PullIfNotPresent, passes: true},
		{node: executor.PullIfNotPresent, workflow: true, passes: true, pulls: true},
		{node: executor.PullAlways, job: pipeline.PullNever},
		{node: executor.PullAlways, job: pipeline.PullIfNotPresent, anonymous: true, pulls: true},
	} {
		if nodes[c.node] == nil {
			nodes[c.node] = newDocker(t, func(cfg *executor.DockerConfig) { cfg.PullPolicy, cfg.Dir = c.node, dir })
		}
		task := nodes[c.node].task(t, "true")
		if c.workflow {
			task = nodes[c.node].workflowTask(t, "true")
		}
		task.Work.Spec.Image, task.Work.Spec.Container = name, &pipeline.Container{Pull: c.job}
		if !c.anonymous {
			task.Registries = map[string]executor.Credentials{r.Host: {Username: "ci", Password: "pa55"}}
		}
		o := nodes[c.node].run(t, task)
		log, _ := os.ReadFile(filepath.Join(task.Dir, "log")) // there is none if the job was refused at once
		if (o.Status == fsm.Passed) != c.passes || strings.Contains(string(log), "pulling image") != c.pulls {
			t.Errorf("case %d, %+v: %s, %s\n%s", i, c, o.Status, o.Message, log)
		}
	}
}
