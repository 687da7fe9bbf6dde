package sched

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Work returns everything that a node needs to run an attempt, or nil if the job no longer exists.
func Work(s *fsm.State, ref fsm.AttemptRef) *link.Work {
	j, ok := s.Job(ref.Job)
	if !ok {
		return nil
	}
	b, _ := s.Build(ref.Job.Build)
	w := &link.Work{Kind: j.Kind, Name: j.Name, Commit: b.Commit, MayWait: s.MayWait(j), OutageTries: outageTries(j)}
	if j.Kind == fsm.KindRun {
		w.Spec = effectiveSpec(j)
		w.UnreservedMemory = max(j.MemoryLimit-j.Request().Memory, 0)
	}
	addSettings(w, s, j)
	w.Build = buildInfo(s, b, j)
	for newest := range s.Builds(0) {
		w.NewestBuild = newest.ID
		break
	}
	if repo, ok := s.Repo(b.Commit.Repo); ok && b.Commit.Bundle != "" {
		w.RepoID = repo.ID
	}
	g := s.JobGrant(b, j)
	switch {
	case j.Kind == fsm.KindPlan:
		addPlanInputs(w, s, b, j)
	case g.Refusal == "": // otherwise the rules have changed since the job was queued
		addRunInputs(w, s, b, j)
	}
	addWorkflow(w, s, b, j)
	copyGrant(w, s, b, &g)
	addRun(w, b, j)
	return w
}

func addPlanInputs(w *link.Work, s *fsm.State, b *fsm.Build, j *fsm.Job) {
	w.DefaultBranch, w.Inputs = s.DefaultBranch(b.Commit.Repo), b.Inputs
	w.Environments, w.StateVersion = s.SupportsEnvironments(), s.Version()
	addChanges(w, s, b, j)
	if j.IsFollowUp() {
		w.FollowUp, w.Merge = followUp(s, b, j), plannedMerge(s, b, j)
		return
	}

	w.Merge = b.Merge // that of the jobs that a retry reuses
	w.CheckRef = b.RefState == fsm.RefUnchecked && !b.Replans
	w.VerifyRef = s.NeedsVerification(b)
	w.FindDefaultBranch = w.VerifyRef && b.Commit.Branch() != "" && len(s.ProtectedRefs(b.Commit.Repo)) == 0
	w.Deployed = deployedCommits(s, b.Commit.Repo)
	w.BaseDeployed = baseDeployments(s, &b.Commit)
}

func addRunInputs(w *link.Work, s *fsm.State, b *fsm.Build, j *fsm.Job) {
	w.Merge = b.Merge
	w.Artifacts, w.ArtifactNames = artifacts(s, j)
	if j.Spec.RunsActions() || j.Environment() != "" {
		w.StateVersion = s.Version()
	}
	if j.Spec.Reuse != nil {
		// It gets no durations: a reused parallel job and a sibling that runs must have divided the tests equally.
		w.MustRun = s.MustRun(j)
	} else {
		w.Durations = s.Durations(j)
	}
	w.Prefetch = prefetchImages(s, b, j)
	w.Checkpoints, w.FromStep = checkpoints(j), j.FromStep
}

// effectiveSpec returns a job's Spec with the values that the cluster has chosen. Workers of earlier releases enforce
// them too.
func effectiveSpec(j *fsm.Job) *pipeline.Job {
	if j.Sized == nil {
		return j.Spec
	}

	spec := *j.Spec
	spec.Resources = j.Request()
	spec.Resources.Memory = max(spec.Resources.Memory, j.MemoryLimit)
	return &spec
}

// artifacts returns the artifacts that j receives from its dependencies, whether or not they passed, and the names
// that it selects from them.
func artifacts(s *fsm.State, j *fsm.Job) (map[string]fsm.Artifacts, map[string][]string) {
	if j.Spec.Workflow != nil {
		return nilIfEmpty(runArtifacts(s, j)), nil
	}
	out, names := make(map[string]fsm.Artifacts), make(map[string][]string)
	if j.Spec.RunsActions() {
		out = runArtifacts(s, j)
	}
	for _, seq := range j.Needs {
		need, ok := s.Job(fsm.JobID{Build: j.ID.Build, Seq: seq})
		if !ok {
			continue
		}
		a, _ := need.Current()
		options := j.Spec.NeedOf(need.Spec)
		declared, ok := declaredArtifacts(a.Artifacts) // only an action downloads an upload
		if !ok || options.NoArtifacts {
			continue
		}

		if selected := namesToUnpack(need, declared, options.Artifacts); selected != nil {
			names[need.Name] = selected
		}
		if len(options.Artifacts) == 0 || len(names[need.Name]) > 0 {
			out[need.Name] = declared
		}
	}
	return nilIfEmpty(out), nilIfEmpty(names)
}

// checkpoints returns the checkpoints that j may continue from. A retry from a step must not start before that step.
func checkpoints(j *fsm.Job) (usable []fsm.Checkpoint) {
	for _, c := range j.Checkpoints {
		if c.Step+1 >= j.FromStep {
			usable = append(usable, c)
		}
	}
	return usable
}

// Registries returns the registry hosts of the job's images.
func Registries(spec *pipeline.Job) (hosts []string) {
	for _, image := range images(spec) {
		hosts = append(hosts, registryOf(image))
	}
	return hosts
}

// images returns the images of the job, its steps and its services.
func images(spec *pipeline.Job) []string {
	out := []string{spec.Image}
	for i := range spec.Steps {
		out = append(out, spec.Steps[i].Image)
	}
	for i := range spec.Services {
		out = append(out, spec.Services[i].Image)
	}
	out = append(out, spec.StepRuntime().DockerUse().Images...)
	return slices.DeleteFunc(out, func(image string) bool { return image == "" })
}

// registryOf returns an image's registry host. As in Docker, the part before the first slash is a host only if it
// contains a dot or colon, or is "localhost".
func registryOf(image string) string {
	host, _, found := strings.Cut(image, "/")
	if found && (strings.ContainsAny(host, ".:") || host == "localhost") {
		return host
	}
	return dockerHub
}

const dockerHub = "docker.io"

// nilIfEmpty returns m, or nil if m is empty.
func nilIfEmpty[T any](m map[string]T) map[string]T {
	if len(m) == 0 {
		return nil
	}
	return m
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
