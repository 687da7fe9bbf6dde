package runner

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestOverlappingArtifactsAreReported(t *testing.T) {
	type files = map[string]string
	for _, test := range []struct {
		a, b files
		want string
	}{
		{files{"out/c.txt": "1", "same": "x"}, files{"out/c.txt": "2", "same": "x"}, `job b replace "out/c.txt" from job a`},
		{files{"out": ""}, files{"out/x": ""}, `replace "out" from`},
		{files{"s3cret-value": "1"}, files{"s3cret-value": "2"}, `replace "***" from`},
		{files{"out/1": "1", "same": "x"}, files{"out/2": "2", "same": "x"}, ""},
	} {
		fx := newArchiveFixture(t)
		merge := fx.task(pipeline.Job{}, nil)
		merge.Work.Artifacts, merge.Secrets = map[string]fsm.Artifacts{}, map[string]string{"TOKEN": "s3cret-value"}
		for job, contents := range map[string]files{"a": test.a, "b": test.b} {
			task := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"."}}}, nil)
			fx.writeOutput(task, executor.ArtifactsFile, contents)
			merge.Work.Artifacts[job] = *fx.mustCollect(task, passedOutcome).Artifacts
		}
		fx.mustFetchInputs(&merge)
		fx.mustFetchInputs(&merge) // as after a restart of the node
		got := fx.mustCollect(merge, passedOutcome).Warnings
		if len(got) != min(len(test.want), 1) || !strings.Contains(got.Error(), test.want) || !fx.logContains(test.want) {
			t.Errorf("%v and %v: warnings = %v, log = %q", test.a, test.b, got, fx.logLines)
		}
	}
}
