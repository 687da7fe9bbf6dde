package executor_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// The images of `scripts/images.sh engine`.
const (
	engineImage = "narwhal/engine:test"
	clientImage = "narwhal/docker:test"
)

// importBusybox gives the job's engine the image bb.
const importBusybox = `r=$(mktemp -d); mkdir -m 1777 $r/bin $r/tmp; chmod 755 $r; cp /bin/busybox $r/bin/
	for a in $(busybox --list | grep -vx busybox); do ln -s busybox $r/bin/$a; done
	tar -C $r -c . | docker import - bb >/dev/null`

func withEngines(c *executor.DockerConfig) {
	c.PullPolicy = executor.PullNever
	c.Builder = &executor.BuilderConfig{EngineImage: engineImage}
}

func newEngines(t *testing.T) *harness {
	needs.Docker(t, "engine")
	return newDocker(t, withEngines)
}

// engineTask returns a task with a private engine, whose first step imports the image bb.
func (h *harness) engineTask(t *testing.T, commands ...string) executor.Task {
	t.Helper()
	task := h.task(t, append([]string{importBusybox}, commands...)...)
	task.Work.Engine = true
	task.Work.Spec.Image = clientImage
	task.Work.Spec.Resources = pipeline.Resources{CPU: 2000, Memory: 1 << 30}
	return task
}

// expectNoEngines fails the test if the node has a container, a volume or a network.
func (h *harness) expectNoEngines(t *testing.T) {
	t.Helper()
	must(t, h.dockerExecutor().RemoveNetwork(t.Context()))
	if left := nodeResources(t, engineClient(t), h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

// sleeper returns a command line that no other process of the host has.
func sleeper() string { return fmt.Sprintf("sleep 9%d%d", os.Getpid(), idCounter.Add(1)) }

func isRunning(command string) bool { return exec.Command("pgrep", "-xf", command).Run() == nil }

func TestPrivateEngineBuildsAndSharesFiles(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	task := h.engineTask(t,
		`printf 'FROM bb\nRUN echo built >/built\n' | docker build -q -t app - >/dev/null; docker run --rm --init app cat /built`,
		`d=$(mktemp -d); echo tmp >$d/f; echo home >~/f
		echo input | docker run --rm -i -v "$PWD:/w" -v $d:/t -v "$HOME:/h:ro" bb sh -c 'cat /t/f /h/f; cat >/w/out; chown 7 /w/out'
		cat out; stat -c %u out`,
		`docker run --rm -v /var/run/docker.sock:/s bb test -S /s`,
		`docker run --rm --privileged bb true 2>&1 | grep -o 'remove --privileged'
		docker run --rm -v /usr/share:/x bb true 2>&1 | grep -o 'cannot mount /usr/share'`,
		`echo step >/tmp/step; docker run --rm -v /tmp/step:/f bb cat /f; docker run --rm app cat /built`)
	task.Work.Spec.Steps[5].Image = deriveFrom(t, clientImage, "USER 1000")

	wantPassed(t, task, h.run(t, task), "built\ntmp\nhome\ninput\n7\nremove --privileged\ncannot mount /usr/share\nstep\nbuilt\n")
	h.expectNoEngines(t)
}

// A container that gets an empty directory instead of the step's files can let a check of them pass.
func TestPrivateEngineRefusesFilesThatItLacks(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	const mount = `mkdir %[1]s; touch %[1]s/f; docker run --rm -v %[1]s:/d bb ls /d 2>&1 | grep -o 'cannot mount [^,]*' || echo mounted`
	task := h.engineTask(t,
		fmt.Sprintf(mount, "/dev/shm/data"),
		fmt.Sprintf(mount, "/root/step"),
		fmt.Sprintf(mount, "/root/job"),
		"docker run --rm -v /dev/shm:/dev/shm bb true")
	task.Work.Spec.Steps[2].Image = deriveFrom(t, clientImage, "ENV STEP=1")

	wantPassed(t, task, h.run(t, task), "cannot mount /dev/shm/data\ncannot mount /root/step\nmounted\n")
}

func TestPrivateEngineRunsContainersWithLimits(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	task := h.engineTask(t,
		"docker run --rm --cpus 0.5 bb echo cpus",
		"docker run --rm --ulimit memlock=-1:-1 --ulimit nofile=500:2000000 bb sh -c 'ulimit -Sn'")

	wantPassed(t, task, h.run(t, task), "cpus\n500\n")
}

// deriveFrom creates an image with a Dockerfile instruction.
func deriveFrom(t *testing.T, base, instruction string) string {
	t.Helper()
	name := "narwhal/test:" + string(newNode())
	build := exec.CommandContext(t.Context(), "docker", "build", "-q", "-t", name, "-")
	build.Stdin = strings.NewReader("FROM " + base + "\n" + instruction + "\n")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("docker build: %v: %s", err, out)
	}
	removeImageOnCleanup(t, engineClient(t), name)
	return name
}

func TestPrivateEngineSharesTheJobsNetwork(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	task := h.engineTask(t,
		`mkdir www; echo container >www/index.html; echo job >index.html
		docker run -d --name web -p 8080:80 -p 80 -v "$PWD/www:/www" bb sh -c 'httpd -h /www; touch /www/up; exec sleep 600' >/dev/null
		until test -e www/up; do sleep 0.05; done
		chosen=$(docker port web 80 | grep -v 8080 | sed -n '1s/.*://p')
		for to in localhost:8080 localhost:$chosen 172.17.0.1:$chosen $(docker inspect -f '{{.NetworkSettings.IPAddress}}' web); do
			busybox wget -qO- http://$to/
		done`,
		// The job can use a port as soon as its container is gone.
		`docker rm -f web >/dev/null; busybox httpd -p 127.0.0.1:8080 -h .
		docker run --rm --network host bb wget -qO- http://127.0.0.1:8080/
		docker run --rm --add-host host:host-gateway bb wget -qO- http://host:8080/`,
		`docker run --rm -p 8081:80 bb true; busybox httpd -p 8081; busybox nc localhost 8082 2>&1 | grep -o refused`,
		`cat >compose.yaml <<-END
		services:
		  app: {image: bb, command: httpd -f -h /www, volumes: [./www:/www], healthcheck: {test: nc localhost 80 -e true, interval: 200ms}}
		  test: {image: bb, command: "wget -qO- http://app/ http://db/", depends_on: {app: {condition: service_healthy}}}
		END
		docker compose --progress quiet run --rm test 2>errors || cat errors`)
	task.Work.Spec.Services = []pipeline.Service{{
		Name: "db", Image: busybox, Command: []string{"sh", "-c", "echo service >/tmp/index.html; httpd -f -h /tmp"},
		Ready: &pipeline.Ready{Port: 80, Timeout: testTimeout},
	}}

	wantPassed(t, task, h.run(t, task), strings.Repeat("container\n", 4)+"job\njob\nrefused\ncontainer\nservice\n")
}

func TestPrivateEngineReachesServices(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	task := h.engineTask(t,
		`echo input | docker exec -i -e A=variable -w /tmp "$JOB-service-db" sh -c 'cat; echo $A $PWD; cat own'`,
		`docker exec "$JOB-service-db" sh -c 'echo error >&2; exit 3' 2>&1 >/dev/null || echo "code $?"`,
		`docker logs "$JOB-service-db"; docker inspect -f '{{.State.Status}}' "$JOB-service-db"`,
		`docker exec "$JOB" true 2>&1 | grep -o 'not in its private engine'
		docker stop "$JOB-service-db" 2>&1 | grep -o 'not in its private engine'`)
	task.Work.Spec.Env = map[string]string{"JOB": containerName(h, task)}
	task.Work.Spec.Services = []pipeline.Service{{
		Name: "db", Image: busybox, Command: []string{"sh", "-c", "echo started; echo file >/tmp/own; httpd -f"},
		Ready: &pipeline.Ready{Port: 80, Timeout: testTimeout},
	}}

	wantPassed(t, task, h.run(t, task),
		"input\nvariable /tmp\nfile\nerror\ncode 3\nstarted\nrunning\n"+strings.Repeat("not in its private engine\n", 2))
}

func TestTwoJobsUseOnePortNameAndTag(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	var tasks []executor.Task
	var runs []executor.Run
	for _, name := range []string{"first", "second"} {
		task := h.engineTask(t,
			`printf 'FROM bb\nRUN echo `+name+` >/tmp/index.html\n' | docker build -q -t app - >/dev/null
			docker run -d --name app -p 8080:80 app httpd -f -h /tmp >/dev/null
			echo up; until test -e go; do sleep 0.05; done; busybox wget -qO- http://localhost:8080/`)
		tasks = append(tasks, task)
		runs = append(runs, waitInBackground(t, h.start(t, task)))
	}

	for _, task := range tasks {
		waitForLine(t, task, "up")
	}
	for i, name := range []string{"first", "second"} {
		touch(t, filepath.Join(tasks[i].Workspace, "go"))
		wantPassed(t, tasks[i], wait(t, runs[i]), "up\n"+name+"\n")
	}
}

// backgroundRun is a Run for which a goroutine is waiting, as the runner does. Only then can its engine start.
type backgroundRun struct {
	executor.Run
	done    chan struct{}
	outcome fsm.Outcome
	err     error
}

func waitInBackground(t *testing.T, run executor.Run) *backgroundRun {
	b := &backgroundRun{Run: run, done: make(chan struct{})}
	go func() {
		defer close(b.done)
		b.outcome, b.err = run.Wait(t.Context())
	}()
	return b
}

func (b *backgroundRun) Wait(context.Context) (fsm.Outcome, error) {
	<-b.done
	return b.outcome, b.err
}

func TestJobsLimitsCoverItsEngine(t *testing.T) {
	t.Parallel()
	h := newEngines(t)

	// Each of the two fits in the limit.
	const hold = "dd if=/dev/zero bs=350M count=1 2>/dev/null | { head -c1 >/dev/null; %s; }"
	memory := h.engineTask(t, fmt.Sprintf(hold, "docker run --rm bb dd if=/dev/zero of=/dev/null bs=350M count=1; exit 1"))
	memory.Work.Spec.Resources.Memory = 640 << 20
	expect(t, h.run(t, memory), fsm.Failed, fsm.CauseOOM, "640 MiB")

	disk := h.engineTask(t, "docker run bb sh -c 'head -c 100000000 /dev/zero >/file; exec sleep 600'")
	disk.Work.Spec.Resources.Disk = 64 << 20
	expect(t, h.run(t, disk), fsm.Failed, fsm.CauseFailure, "Docker engine exceeded the job's disk limit of 64 MiB")
	h.expectNoEngines(t)
}

func TestPrivateEngineSurvivesRestart(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	server := sleeper()
	task := h.engineTask(t, "docker run -d --name server bb "+server+" >/dev/null; echo running",
		"until test -e go; do sleep 0.05; done; docker exec server echo survived")
	task.Work.Spec.Steps[0].Command[0] = "echo up; " + importBusybox

	// The first process is killed before it starts the engine, and the second stops waiting while the engine runs.
	h.startInKilledProcess(t, task)
	run, err := h.ex.Adopt(t.Context(), task)
	must(t, err)
	ctx, exit := context.WithCancel(t.Context())
	exited := make(chan error)
	go func() {
		_, err := run.Wait(ctx)
		exited <- err
	}()
	waitForLine(t, task, "running")
	exit()
	if err := <-exited; !errors.Is(err, context.Canceled) {
		t.Fatalf("Wait returned %v while the job was running", err)
	}

	third := h.restart(t)
	must(t, third.Sweep(t.Context(), keepAll))
	run, err = third.Adopt(t.Context(), task)
	must(t, err)
	touch(t, filepath.Join(task.Workspace, "go"))
	wantPassed(t, task, wait(t, run), "up\nrunning\nsurvived\n")
	if isRunning(server) {
		t.Error("the job's container is still running")
	}
}

func TestPrivateEngineEndsWithItsJob(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *harness, executor.Task, executor.Run){
		"cancel": func(t *testing.T, _ *harness, _ executor.Task, run executor.Run) {
			must(t, run.Stop(t.Context(), testTimeout))
			expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
		},
		"kill": func(t *testing.T, h *harness, task executor.Task, run executor.Run) {
			_, err := engineClient(t).ContainerKill(t.Context(), containerName(h, task), client.ContainerKillOptions{
				Signal: "SIGKILL",
			})
			must(t, err)
			expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, server := newEngines(t), sleeper()
			task := h.engineTask(t, "docker run -d --restart always bb "+server+"; echo up; sleep 600")
			run := waitInBackground(t, h.start(t, task))
			waitForLine(t, task, "up")
			if !isRunning(server) {
				t.Fatal("the job's container is not running")
			}

			end(t, h, task, run)
			if isRunning(server) {
				t.Error("the job's container is still running")
			}
			h.expectNoEngines(t)
		})
	}
}

func TestPrivateEngineInWarmContainer(t *testing.T) {
	needs.Docker(t, "engine")
	h := newPrimedWarm(t, withEngines)
	expect(t, h.run(t, h.engineTask(t)), fsm.Passed, "", "")

	for range 2 {
		task := h.engineTask(t, "touch /tmp/used; docker run --rm -v /tmp:/t bb ls /t/used")
		task.Work.Spec.Steps[0].Command[0] = "test ! -e /tmp/used; test ! -e /sys/class/net/engine0; " + importBusybox
		must(t, os.RemoveAll(task.Dir))
		release := h.prepare(t, task)
		run := h.start(t, task)
		release()
		if !hasBegun(t, task) {
			t.Error("the job did not run in the warm container")
		}
		wantPassed(t, task, wait(t, run), "/t/used\n")
	}
}

// A resumed job would get an empty engine, and pull an older image of the tag that it had built.
func TestNoCheckpointAfterEngineWasUsed(t *testing.T) {
	t.Parallel()
	h := newEngines(t)
	task := h.engineTask(t, importBusybox, "true")
	task.Work.Spec.Steps[0].Command[0] = "true"
	task.Work.Spec.Steps[0].Checkpoint = true
	task.Work.Spec.Steps[1].Checkpoint = true
	task.CheckpointLimit = 1 << 20
	expect(t, h.run(t, task), fsm.Passed, "", "")

	for step, want := range []bool{true, false} {
		_, err := os.Stat(filepath.Join(task.Dir, supervise.OutDir, supervise.CheckpointFile(step)))
		if (err == nil) != want {
			t.Errorf("step %d: want a checkpoint: %t, got the error %v", step, want, err)
		}
	}
}
