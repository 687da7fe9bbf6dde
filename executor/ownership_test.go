package executor_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// checkOut writes a checkout as git does under umask 077.
func checkOut(t *testing.T, task executor.Task) {
	t.Helper()
	if err := os.Mkdir(filepath.Join(task.Workspace, "dir"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, mode := range map[string]os.FileMode{"dir/file": 0o600, "run.sh": 0o700} {
		if err := os.WriteFile(filepath.Join(task.Workspace, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
}

// showOwners prints the user, then the owner and mode of each file that checkOut writes.
const showOwners = `echo $(id -u) $(stat -c %u:%a dir dir/file run.sh)`

func TestCheckoutBelongsToEachStepsUser(t *testing.T) {
	t.Parallel()
	ann, bob := deriveImage(t, "USER 1000:1000"), deriveImage(t, "USER 2000")
	const write = showOwners + "; echo more >> dir/file; umask 077; echo more >> made"
	for name, c := range map[string]struct {
		job   string
		steps []string // images
		want  string
	}{
		"root job": {busybox, []string{"", ann, bob, ""}, `0 0:755 0:644 0:755
1000 1000:755 1000:644 1000:755
2000 2000:755 2000:644 2000:755
0 2000:755 2000:644 2000:755
`},
		"other user's job": {ann, []string{busybox, "", bob}, `0 1000:755 1000:644 1000:755
1000 1000:755 1000:644 1000:755
2000 2000:755 2000:644 2000:755
`},
	} {
		t.Run(name, func(t *testing.T) {
			h := newDocker(t)
			task := h.task(t)
			task.Work.Spec.Image = c.job
			task.Work.Spec.Artifacts = &pipeline.Artifacts{Paths: []string{"made"}} // only its owner can read it
			for _, image := range c.steps {
				task.Work.Spec.Steps = append(task.Work.Spec.Steps, pipeline.Step{Name: "s", Image: image, Command: []string{write}})
			}
			checkOut(t, task)
			expect(t, h.run(t, task), fsm.Passed, "", "")
			if got := stepOutput(t, task); got != c.want {
				t.Errorf("got:\n%swant:\n%s", got, c.want)
			}
		})
	}

	t.Run("two users at once", func(t *testing.T) {
		h := newDocker(t)
		rendezvous := func(me, other string) string {
			return "echo " + me + " >> dir/file; until grep -q " + other + " dir/file; do sleep 0.02; done; touch dir/" + me
		}
		task := h.task(t, rendezvous("ann", "bob"), rendezvous("bob", "ann"), showOwners)
		task.Work.Spec.Image = ann
		task.Work.Spec.Steps[1].Image, task.Work.Spec.Steps[1].Parallel = bob, true
		checkOut(t, task)
		expect(t, h.run(t, task), fsm.Passed, "", "")
		if got := stepOutput(t, task); got != "1000 1000:755 1000:644 1000:755\n" {
			t.Errorf("afterwards: %q", got)
		}
	})

	t.Run("restored artifacts and links", func(t *testing.T) {
		h := newDocker(t)
		first := h.task(t, "mkdir dist; echo app > dist/app; ln -s /bin dist/link")
		first.Work.Spec.Artifacts = &pipeline.Artifacts{Paths: []string{"dist"}}
		expect(t, h.run(t, first), fsm.Passed, "", "")
		task := h.task(t, "chmod +x dist/app; touch dist/new", "stat -c %u /bin /bin/busybox")
		task.Work.Spec.Steps[0].Image = ann
		task.Restore = []executor.Restore{{Name: "artifacts", Archive: executor.ArtifactsFile}}
		if err := os.Rename(filepath.Join(first.Dir, executor.OutDir), filepath.Join(task.Dir, executor.InDir)); err != nil {
			t.Fatal(err)
		}
		expect(t, h.run(t, task), fsm.Passed, "", "")
		if got := stepOutput(t, task); strings.Trim(got, "0\n") != "" {
			t.Errorf("the link was followed; owners: %q", got)
		}
	})
}

// TestImageUserIsResolved compares a step's identity with the one that the engine gives a step container.
func TestImageUserIsResolved(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const identity = `echo "uid=$(id -u) gid=$(id -g) groups=$(id -G) $HOME"
grep -E '^Cap(Prm|Eff)' /proc/self/status; grep -E '^(Uid|CapPrm)' /proc/1/status`
	accounts := map[string]string{"etc/passwd": "ci:x:1234:55::/home/ci:/bin/sh\n", "etc/group": "ci:x:55:\nvideo:x:44:ci\n"}
	for _, changes := range [][]string{{"USER ci"}, {"USER 4321", "ENV HOME=/tmp"}} {
		task := h.task(t, identity, identity)
		task.Work.Spec.Image = deriveWithFiles(t, accounts, changes...)
		task.Work.Spec.Steps[1].Image = deriveWithFiles(t, accounts, changes...)
		expect(t, h.run(t, task), fsm.Passed, "", "")
		got := stepOutput(t, task)
		if job, stepContainer := got[:len(got)/2], got[len(got)/2:]; job != stepContainer || !strings.HasPrefix(job, "uid=") {
			t.Errorf("%v: the identities in the job's container and the step container differ:\n%s", changes, got)
		}
	}
	task := h.task(t, "echo never")
	task.Work.Spec.Image = deriveImage(t, "USER missing")
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "as USER missing")
}

// deriveWithFiles creates an image from busybox with extra files and Dockerfile instructions.
func deriveWithFiles(t *testing.T, files map[string]string, changes ...string) string {
	t.Helper()
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for path, text := range files {
		mode := int64(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		headerErr := w.WriteHeader(&tar.Header{Name: path, Mode: mode, Size: int64(len(text))})
		if _, err := io.WriteString(w, text); headerErr != nil || err != nil {
			t.Fatal(headerErr, err)
		}
	}
	c, name := engineClient(t), "narwhal/test:"+string(newNode())
	created, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config: &container.Config{Image: busybox},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer removeContainer(t, created.ID)
	if len(files) > 0 {
		closeErr := w.Close()
		_, copyErr := c.CopyToContainer(t.Context(), created.ID, client.CopyToContainerOptions{
			DestinationPath: "/",
			Content:         &layer,
		})
		err = errors.Join(closeErr, copyErr)
	}
	if err == nil {
		_, err = c.ContainerCommit(t.Context(), created.ID, client.ContainerCommitOptions{
			Reference: name, NoPause: true, Changes: changes, Config: &container.Config{},
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	removeImageOnCleanup(t, c, name)
	return name
}

func TestShellRunsAsTheImagesUser(t *testing.T) {
	t.Parallel()
	users := make(chan string, 1)
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/exec") {
			engine.ServeHTTP(w, r)
			return
		}
		var options client.ExecCreateOptions
		if err := json.NewDecoder(r.Body).Decode(&options); err != nil {
			t.Error(err)
		}
		users <- options.User
		respondError(t, w, http.StatusInternalServerError, "recorded")
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task := h.task(t, "true")
	task.Work.Spec.Image = deriveImage(t, "USER 1000:1000")
	run := h.start(t, task)
	if _, err := run.(executor.Enterer).Enter(t.Context()); err == nil || !strings.Contains(err.Error(), "recorded") {
		t.Fatalf("got %v", err)
	}
	if got := <-users; got != "1000:1000" {
		t.Errorf("the shell runs as %q", got)
	}
	wait(t, run)
}
