package executor_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// A job runs in the images that ResolveImages has reported, even if a tag moves before it starts.
func TestResolvedImagesArePinned(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo $MARK")
	name := "narwhal/moving:" + strings.ToLower(string(task.Node))
	first, second := deriveImage(t, "ENV MARK=first"), deriveImage(t, "ENV MARK=second")
	resolve := func(task *executor.Task, image string) string {
		if _, err := c.ImageTag(t.Context(), client.ImageTagOptions{Source: image, Target: name}); err != nil {
			t.Fatal(err)
		}
		task.Work.Spec.Image = name
		ids, release, err := h.ex.(*executor.Docker).ResolveImages(t.Context(), task)
		t.Cleanup(release)
		if err != nil {
			t.Fatal(err)
		}
		return ids[name]
	}
	later := h.task(t, "true")
	before, after := resolve(&task, first), resolve(&later, second)
	removeImageOnCleanup(t, c, name)
	if before == after {
		t.Errorf("both images have the ID %q", before)
	}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "first\n" {
		t.Errorf("output = %q, want that of the first image", got)
	}
}
