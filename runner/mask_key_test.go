package runner

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/addmask"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/pipeline"
)

func TestAddedMasksApplyToReportsAfterARestart(t *testing.T) {
	r, _, _ := newCredentialJob(t)
	fx := newArchiveFixture(t)
	started := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{JUnit: []string{"*.xml"}}}, nil)
	adopted := started
	r.createMaskKey(&started)

	list := addmask.List{Mask: new(mask.Set), Out: filepath.Join(started.Dir, executor.OutDir)}
	if err := errors.Join(list.Add("hunter22"), list.Publish(started.MaskKey.Public())); err != nil {
		t.Fatal(err)
	}
	fx.writeOutput(started, executor.JUnitFile, map[string]string{
		"a.xml": `<testsuite><testcase name="login"><failure message="got hunter22"/></testcase></testsuite>`,
	})

	check := func(want string) {
		t.Helper()
		report, _ := fx.summarizeTests(t.Context(), adopted)
		if text := fmt.Sprintf("%+v", report); strings.Contains(text, "hunter22") || !strings.Contains(text, want) {
			t.Errorf("got %s, want %q", text, want)
		}
	}
	check("omitted")

	r.loadMaskKey(&adopted)
	check("got ***")
}
