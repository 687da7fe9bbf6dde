package apitest

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// FailAfterCheckpoint adds a build whose only job has the steps compile, test, package and deploy. The job fails in
// test, after it has saved the checkpoint of compile in the blob with the given digest.
func (w *World) FailAfterCheckpoint(digest string) fsm.JobID {
	w.T.Helper()
	build := w.Build()
	plan, id := Job(build, 0), Job(build, 1)
	w.Assign(plan, w.Order[0])
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{
		Name: "release", Resources: pipeline.Resources{CPU: 100, Memory: 1 << 20},
		Steps: []pipeline.Step{
			{Name: "compile", Checkpoint: true}, {Name: "test", Checkpoint: true}, {Name: "package"}, {Name: "deploy"},
		},
	}}}})
	w.Assign(id, w.Order[0])
	saved := fsm.Checkpoint{Attempt: w.Ref(id), Blob: fsm.Blob{Digest: digest, Holders: w.Order}, Key: []byte("sealed")}
	w.Finish(id, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Checkpoints: []fsm.Checkpoint{saved}})
	return id
}
