package executor

// This file decides which of a job's packages can come from a cached image.

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/runnertools"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// packageRequest holds every input of an installation except the base image. All of them are part of the cache key, so a
// job can influence only the images that it would have built itself.
type packageRequest struct {
	packages []string
	env      []string // see affectsInstall
	caBundle string
	scope    string // see packageScope
}

// key returns the cache key for a base image.
func (r *packageRequest) key(base string) string {
	inputs := fmt.Appendf(nil, "%q %q %q %q %q", base, r.packages, r.env, r.caBundle, r.scope)
	return fmt.Sprintf("%x", sha256.Sum256(inputs))
}

// packageScope identifies the jobs that may share package images. Packages can generate keys when they are installed,
// such as SSH host keys, which other repositories and lower trust levels must not learn.
func packageScope(w *link.Work) string {
	if w.PackageScope != "" {
		return w.PackageScope
	}
	return fmt.Sprintf("fork=%t %s", w.FromFork(), w.Commit.Repo) // an older leader sends no scope
}

// affectsInstall reports whether the installation needs a variable of the job.
func affectsInstall(name string) bool { return name == "PATH" || runnertools.IsProxyVariable(name) }

// packageRequestOf returns the packages to install in one of the job's images before the job starts, and the step that
// lists them. It returns nil if there are none.
//
// Only the first step that uses the image qualifies. An earlier step could add a package source, and a later step's
// packages must not be visible before it.
func packageRequestOf(t Task, image string) (*packageRequest, *pipeline.Step) {
	job := t.Work.Spec
	i := slices.IndexFunc(job.Steps, func(s pipeline.Step) bool {
		return s.Skip == "" && stepProfile(job, &s).image == image
	})
	if i < 0 {
		return nil, nil
	}
	step := &job.Steps[i]
	if len(step.Dependencies) == 0 || step.When != (pipeline.When{}) || stepProfile(job, step).host != nil {
		return nil, nil
	}
	fromSecrets := slices.Concat(job.Secrets, step.Secrets, slices.Collect(maps.Keys(secretEnv(job, *step, nil))))
	if slices.ContainsFunc(fromSecrets, affectsInstall) {
		return nil, nil
	}
	env := make(map[string]string)
	maps.Copy(env, t.Work.Variables)
	maps.Copy(env, job.Env)
	maps.Copy(env, step.Env)
	maps.DeleteFunc(env, func(name, _ string) bool { return !affectsInstall(name) })
	return &packageRequest{step.Dependencies, envList(env), t.Work.CABundle, packageScope(&t.Work)}, step
}
