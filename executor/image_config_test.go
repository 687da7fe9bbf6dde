package executor_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
)

func TestImageWithoutReportedConfig(t *testing.T) {
	t.Parallel()
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !strings.Contains(r.URL.Path, "/images/narwhal/test:") || !strings.HasSuffix(r.URL.Path, "/json") {
			engine.ServeHTTP(w, r)
			return
		}
		complete := httptest.NewRecorder()
		engine.ServeHTTP(complete, r)
		var found struct {
			ID     string `json:"Id"`
			Config struct{}
		}
		if err := json.NewDecoder(complete.Body).Decode(&found); err != nil {
			t.Error(err)
		}
		if err := json.NewEncoder(w).Encode(found); err != nil {
			t.Error(err)
		}
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task := h.task(t, "touch first; id -u", "touch second; id -u")
	task.Work.Spec.Image = deriveWithFiles(t, nil, "USER 1000", "VOLUME /data")
	task.Work.Spec.Steps[1].Image = imageWithoutCommand(t, "USER 1000")
	wantPassed(t, task, h.run(t, task), "1000\n1000\n")
	buildEnv{harness: h}.expectNoLeftovers(t)
}

// imageWithoutCommand returns an image with the files of busybox, and only the given configuration.
func imageWithoutCommand(t *testing.T, changes ...string) string {
	c, name := engineClient(t), "narwhal/test:"+string(newNode())
	created, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config: &container.Config{Image: busybox},
	})
	must(t, err)
	defer removeContainer(t, created.ID)
	files, err := c.ContainerExport(t.Context(), created.ID, client.ContainerExportOptions{})
	must(t, err)
	defer func() { _ = files.Close() }()
	progress, err := c.ImageImport(t.Context(), client.ImageImportSource{Source: files, SourceName: "-"}, name,
		client.ImageImportOptions{Changes: changes})
	must(t, err)
	defer func() { _ = progress.Close() }()
	_, err = io.Copy(io.Discard, progress)
	must(t, err)
	removeImageOnCleanup(t, c, name)
	return name
}
