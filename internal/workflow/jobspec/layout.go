package jobspec

import "path/filepath"

// Names of the directories that the node fills before a job starts. They are in the directory that holds the checkout
// of other jobs. The workspace is on the same mount, so the native checkout can rename files into it.
const (
	ActionsDir  = "_actions"
	CheckoutDir = "_checkout"
)

// PipelineRoot holds these directories for a job of narwhal.yml, whose workspace is the checkout itself. It is relative
// to the attempt's directory, and in the part that all of the job's containers share.
const PipelineRoot = "sock/runtime"

// Root returns the parent of these directories. workflow is nil for a job of narwhal.yml.
func Root(workflow *Spec, attemptDir, workspace string) string {
	if workflow == nil {
		return filepath.Join(attemptDir, PipelineRoot)
	}
	return workspace
}
