package event

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// WithJob adds the constant members of the job context to the contexts of a job that is about to start. build_url is
// narwhal's own, because GitHub has no page for the run.
func WithJob(contexts expr.Value, spec *jobspec.Spec, build fsm.BuildID, narwhalURL string) expr.Value {
	members := make(map[string]string)
	if narwhalURL != "" {
		members["build_url"] = buildURL(narwhalURL, build)
	}

	github := func(name string) string { return contexts.Get("github", name).String() }
	own := jobspec.Source{Repo: github("repository"), Ref: github("ref"), SHA: github("workflow_sha")}
	if source, ok := spec.Source(own); ok {
		members["workflow_ref"] = source.String()
		members["workflow_sha"] = source.SHA
		members["workflow_repository"] = source.Repo
		members["workflow_file_path"] = source.Path
	}
	return contexts.With("job", expr.Strings(members))
}

func buildURL(narwhalURL string, build fsm.BuildID) string {
	return fmt.Sprintf("%s/builds/%d", strings.TrimSuffix(narwhalURL, "/"), build)
}
