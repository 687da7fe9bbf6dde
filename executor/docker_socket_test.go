package executor_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

// dockerTask returns a task with "docker: true", whose steps have this host's Docker CLI. $N is a unique name.
func (h *harness) dockerTask(t *testing.T, commands ...string) executor.Task {
	t.Helper()
	needs.Docker(t)
	task := h.task(t, commands...)
	task.Work.Spec.Host = &pipeline.HostAccess{Docker: true}
	task.Work.Spec.Env = map[string]string{"PATH": "/narwhal/src/bin:/bin", "HOME": "/tmp", "N": string(h.node), "IMAGE": busybox}
	cli, err := exec.LookPath("docker")
	if err != nil {
		t.Fatal(err)
	}
	libraries, _ := exec.Command("ldd", cli).Output() // it fails for a static binary
	files, loader := []string{cli}, ""
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		if files = append(files, path); strings.HasPrefix(filepath.Base(path), "ld-") {
			loader = "/narwhal/src/lib/" + filepath.Base(path) + " --library-path /narwhal/src/lib"
		}
	}
	install := exec.Command("sh", append([]string{"-ec", `mkdir bin lib; cp -L "$@" lib
		printf '#!/bin/sh\nexec %s /narwhal/src/lib/docker "$@"\n' "$0" >bin/docker; chmod -R a+rx bin lib`, loader}, files...)...)
	install.Dir = task.Workspace
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install the Docker CLI: %v: %s", err, out)
	}
	return task
}

// objectsNamed returns the containers, networks and volumes whose names start with the node's ID and a dot.
func objectsNamed(t *testing.T, h *harness) (names []string) {
	t.Helper()
	c, args := engineClient(t), make(client.Filters).Add("name", string(h.node))
	containers, errContainers := c.ContainerList(t.Context(), client.ContainerListOptions{All: true, Filters: args})
	networks, errNetworks := c.NetworkList(t.Context(), client.NetworkListOptions{Filters: args})
	volumes, errVolumes := c.VolumeList(t.Context(), client.VolumeListOptions{Filters: args})
	if errContainers != nil || errNetworks != nil || errVolumes != nil {
		t.Fatal(errContainers, errNetworks, errVolumes)
	}
	add := func(name string) {
		if name, ok := strings.CutPrefix(strings.TrimPrefix(name, "/"), string(h.node)+"."); ok {
			names = append(names, name)
		}
	}
	for _, found := range containers.Items {
		add(found.Names[0])
	}
	for _, found := range networks.Items {
		add(found.Name)
	}
	for _, found := range volumes.Items {
		add(found.Name)
	}
	slices.Sort(names)
	return names
}

func wantObjects(t *testing.T, h *harness, want ...string) {
	t.Helper()
	if got := objectsNamed(t, h); !slices.Equal(got, want) {
		t.Errorf("the engine has %q, want %q", got, want)
	}
}

func wantPassed(t *testing.T, task executor.Task, o fsm.Outcome, output string) {
	t.Helper()
	if got := stepOutput(t, task); o.Status != fsm.Passed || got != output {
		t.Errorf("got %s (%s) and the output %q, want %q\n%s", o.Status, o.Message, got, output, systemLog(t, task))
	}
}

func TestDockerSocket(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.dockerTask(t,
		`id -u; echo input | docker run --rm -i --network none -v "$PWD:/src" $IMAGE sh -c 'cat >/src/file; echo output'; cat file`,
		`docker run -d --name $N.web -p 80 --mount type=bind,src=$PWD,dst=/www $IMAGE httpd -f -h /www >/dev/null
		echo streamed | docker exec -i $N.web cat
		port=$(docker port $N.web 80 | sed -n '1s/.*://p')
		until wget -qO- http://$TESTCONTAINERS_HOST_OVERRIDE:$port/file 2>/dev/null; do sleep 0.1; done`,
		`test ! -e /var/run/docker.sock`)
	task.Work.Spec.Container = &pipeline.Container{User: "1000"}
	task.Work.Spec.Steps[2].Host = &pipeline.HostAccess{}
	wantPassed(t, task, h.run(t, task), "1000\noutput\ninput\nstreamed\ninput\n")
	wantObjects(t, h)
}

func TestJobDoesNotListOtherJobsContainers(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	other := h.task(t, "echo up; until test -e go; do sleep 0.05; done")
	running := h.start(t, other)
	waitForLine(t, other, "up")
	task := h.dockerTask(t, `docker ps -a --filter label=narwhal.node=$N --format '{{.Label "narwhal.job"}}' | sort -u
		docker volume create $N.own >/dev/null; docker volume ls -q --filter name=$N.own`)
	wantPassed(t, task, h.run(t, task), fmt.Sprintf("%s\n%s.own\n", task.Ref.Job, h.node))
	touch(t, filepath.Join(other.Workspace, "go"))
	expect(t, wait(t, running), fsm.Passed, "", "")
}

// createObjects creates every kind of object, and uses the volume "theirs", which the job has not created.
const createObjects = `(docker network create $N.net; docker volume create $N.explicit
	docker run -d --name $N.server --restart always --network $N.net -v $N.implicit:/a -v $N.theirs:/b \
		--mount src=$N.mounted,dst=/c $IMAGE sleep 600) >/dev/null`

// createOthersObjects creates a volume and a container that belong to no job.
func createOthersObjects(t *testing.T, h *harness) {
	t.Helper()
	c, name := engineClient(t), string(h.node)+".theirs"
	if _, err := c.VolumeCreate(t.Context(), client.VolumeCreateOptions{Name: name}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = c.VolumeRemove(context.Background(), name, client.VolumeRemoveOptions{Force: true}) })
	config := &container.Config{Image: busybox, Cmd: []string{"true"}}
	if _, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{Config: config, Name: name}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = c.ContainerRemove(context.Background(), name, client.ContainerRemoveOptions{Force: true})
	})
}

func TestJobsDockerObjectsAreRemoved(t *testing.T) {
	all := []string{"explicit", "implicit", "mounted", "net", "server", "theirs", "theirs"}
	t.Run("after a cancel", func(t *testing.T) {
		h := newDocker(t)
		task := h.dockerTask(t, createObjects+`
			docker create --name $N.short -v /anonymous $IMAGE true >/dev/null
			docker inspect -f '{{range .Mounts}}{{.Name}}{{end}}' $N.short >anonymous; docker rm $N.short
			echo up; docker wait $N.server`)
		createOthersObjects(t, h)
		run := h.start(t, task)
		waitForLine(t, task, "up")
		wantObjects(t, h, all...)
		stop(t, run, time.Second)
		expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
		wantObjects(t, h, "theirs", "theirs")
		name, err := os.ReadFile(filepath.Join(task.Workspace, "anonymous"))
		if err != nil || len(name) < 64 {
			t.Fatalf("name of the anonymous volume: %q, %v", name, err)
		}
		if _, err := engineClient(t).VolumeInspect(t.Context(), string(name[:64]), client.VolumeInspectOptions{}); err == nil {
			t.Error("the anonymous volume still exists")
		}
	})
	t.Run("after a restart", func(t *testing.T) {
		h := newDocker(t)
		task := h.dockerTask(t, "echo up; until test -e killed; do sleep 0.05; done", createObjects+"; touch created")
		createOthersObjects(t, h)
		h.startInKilledProcess(t, task)
		touch(t, filepath.Join(task.Workspace, "killed"))
		waitForFile(t, filepath.Join(task.Workspace, "created"))
		if err := h.ex.Sweep(t.Context(), keepAll); err != nil {
			t.Fatal(err)
		}
		wantObjects(t, h, all...)
		run, err := h.ex.Adopt(t.Context(), task)
		if err != nil {
			t.Fatal(err)
		}
		wantPassed(t, task, wait(t, run), "up\n")
		wantObjects(t, h, "theirs", "theirs")
	})
	t.Run("by the sweep", func(t *testing.T) {
		h := newDocker(t)
		task := h.dockerTask(t, createObjects+"; echo up; sleep 600")
		createOthersObjects(t, h)
		h.startInKilledProcess(t, task)
		if err := h.ex.Sweep(t.Context(), keepNone); err != nil {
			t.Fatal(err)
		}
		wantObjects(t, h, "theirs", "theirs")
	})
}

// An image that a job has committed must not pass the job's label on to other containers.
func TestCommittedImageHasNoOwner(t *testing.T) {
	h := newDocker(t)
	image := fmt.Sprintf("narwhal/committed:%s", h.node)
	task := h.dockerTask(t, "docker commit $(docker create $IMAGE true) "+image+" >/dev/null")
	wantPassed(t, task, h.run(t, task), "")
	c, name := engineClient(t), string(h.node)+".theirs"
	removeImageOnCleanup(t, c, image)
	if _, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config: &container.Config{Image: image},
		Name:   name,
	}); err != nil {
		t.Fatal(err)
	}
	defer removeContainer(t, name)
	if err := h.ex.Sweep(t.Context(), keepNone); err != nil {
		t.Fatal(err)
	}
	wantObjects(t, h, "theirs")
}

// Compose names the images that it builds after the project, which is new for each attempt.
func TestImagesOfComposeProjectAreRemoved(t *testing.T) {
	h := newDocker(t)
	own := fmt.Sprintf("narwhal/committed:%s", h.node)
	task := h.dockerTask(t, `c=$(docker create $IMAGE true); echo $COMPOSE_PROJECT_NAME
		(docker commit $c ${COMPOSE_PROJECT_NAME}_web; docker commit $c `+own+`
		docker tag `+own+` $COMPOSE_PROJECT_NAME-api) >/dev/null`)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	c, project := engineClient(t), strings.TrimSpace(stepOutput(t, task))
	removeImageOnCleanup(t, c, own) // fails if the image is gone
	for _, name := range []string{project + "_web", project + "-api"} {
		if _, err := c.ImageInspect(t.Context(), name); err == nil {
			t.Errorf("image %s still exists", name)
			removeImageOnCleanup(t, c, name)
		}
	}
}
