package executor

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// builtinEnv returns the variables that describe the attempt to every step. The pipeline cannot override them.
func builtinEnv(t Task) map[string]string {
	c := t.Work.Commit
	return map[string]string{
		"CI":                   "true",
		"NARWHAL":              "true",
		"NARWHAL_REPO":         c.Repo,
		"NARWHAL_COMMIT":       c.SHA,
		"NARWHAL_REF":          c.Ref,
		"NARWHAL_BRANCH":       c.Branch(),
		"NARWHAL_TAG":          c.Tag(),
		"NARWHAL_EVENT":        string(cmp.Or(c.WhenEvent, c.Event)),
		"NARWHAL_PULL_REQUEST": pullRequest(c),
		"NARWHAL_BASE":         c.Base,
		"NARWHAL_BUILD":        strconv.FormatUint(uint64(t.Ref.Job.Build), 10),
		"NARWHAL_JOB":          t.Ref.Job.String(),
		"NARWHAL_JOB_NAME":     t.Work.Name,
		"NARWHAL_ATTEMPT":      strconv.Itoa(t.Ref.N),
		"NARWHAL_NODE":         string(t.Node),
		"NARWHAL_NODE_ID":      string(t.Node),
		"NARWHAL_FENCE_TOKEN":  t.Ref.Token.String(),
	}
}

// commitEnv returns the variables that describe the commit. The pipeline can override them.
func commitEnv(t Task) map[string]string {
	return t.Work.WithCommitFacts(pipeline.Facts{}).CommitVariables()
}

// BuiltinVariables returns the variables that describe the commit and the attempt to the steps.
func (t Task) BuiltinVariables() map[string]string {
	env := commitEnv(t)
	maps.Copy(env, builtinEnv(t))
	return env
}

// pullRequest returns the commit's pull request number, or "" if it has none.
func pullRequest(c fsm.Commit) string {
	if c.PullRequest == 0 {
		return ""
	}
	return strconv.Itoa(c.PullRequest)
}

// identityVars are the variables that identify a process as part of an attempt. Not even Task.Env can override them.
var identityVars = []string{"NARWHAL_NODE_ID", "NARWHAL_JOB", "NARWHAL_ATTEMPT", "NARWHAL_FENCE_TOKEN"}

// supervisorTask converts an attempt to the supervisor's format. baseEnv has defaults, such as PATH, that the job's
// environment overrides.
func supervisorTask(t Task, dir string, baseEnv []string, grace time.Duration, logLimit int64) supervise.Task {
	spec := t.Work.Spec
	reserved := builtinEnv(t)
	maps.Copy(reserved, spec.Shard.Variables())
	env := commitEnv(t)
	if spec.Workflow == nil { // a workflow reads them from the vars context
		maps.Copy(env, t.Work.Variables)
	}
	maps.Copy(env, spec.Env)
	maps.Copy(env, reserved)
	maps.Copy(env, t.Env)
	s := supervise.Task{
		Dir: dir, Timeout: spec.Timeout, Grace: grace, LogLimit: logLimit,
		Restore: t.Restore, Caches: t.Caches, Artifacts: artifacts(spec.Artifacts),
		CacheLimit: t.CacheLimit, ArtifactsLimit: t.ArtifactsLimit, DetectReports: t.Work.DetectReports,
		Job: t.Ref.Job.String(), Resume: t.Resume, CheckpointLimit: t.CheckpointLimit, MaskKey: t.MaskKey.Public(),
	}
	s.ForgeToken = t.Work.ForgeToken
	if !t.Work.FromFork() {
		s.Credentials = spec.Credentials
	} else if s.ForgeToken { // as with secrets, the variables of a fork's other credentials stay unset
		s.Credentials = &credential.Spec{Permissions: spec.Credentials.ForgePermissions()}
	}
	if spec.Generate != nil {
		s.Generate = spec.Generate.File
	}
	if disk := spec.Resources.Disk; disk > 0 {
		s.DiskLimit, s.DiskBytes = display.Bytes(disk), disk
	}
	for _, key := range identityVars {
		env[key] = reserved[key]
		s.Marks = append(s.Marks, key+"="+reserved[key])
	}
	s.Env = append(slices.Clone(baseEnv), envList(env)...)
	maps.Copy(reserved, t.Env) // a step's env cannot override these either
	names := stepContainerNames(t)
	for i, step := range spec.Steps {
		s.Steps = append(s.Steps, supervisorStep(step, spec, reserved, names[i]))
		stepProfile(spec, &step).applyToStep(&s.Steps[i])
		if step.When.Manual {
			last := &s.Steps[len(s.Steps)-1]
			last.Manual, last.Lock = true, supervise.HashKey(t.Approvals[step.Name])
		}
	}
	for _, service := range spec.Services {
		if service.Ready != nil && service.Ready.Port != 0 {
			s.Services = append(s.Services,
				supervise.Service{Name: service.Name, Port: service.Ready.Port, Timeout: service.Ready.Timeout})
		}
	}
	return s
}

func supervisorStep(step pipeline.Step, spec *pipeline.Job, reserved map[string]string, containerName string) supervise.Step {
	env := maps.Clone(step.Env)
	maps.DeleteFunc(env, func(key, _ string) bool { _, taken := reserved[key]; return taken })
	secrets := slices.DeleteFunc(slices.Concat(spec.Secrets, step.Secrets),
		func(name string) bool { _, taken := reserved[name]; return taken })
	slices.Sort(secrets)
	where := ""
	if containerName != "" && step.Image != "" {
		where = "image " + step.Image
	}
	return supervise.Step{
		Name: step.Name, Where: where, Command: step.Command, Dependencies: step.Dependencies,
		Env: envList(env), Secrets: slices.Compact(secrets), Timeout: step.Timeout,
		Parallel: step.Parallel, Needs: step.Needs, On: step.When.On, Skip: step.Skip,
		Retry: step.Retry, AllowFailure: step.AllowFailure, Shell: step.Shell, Satellite: containerName,
		NoExports: step.Plugin != nil || step.Build != nil,
		SecretEnv: secretEnv(spec, step, reserved), Cleanup: step.When.Cleanup, Checkpoint: step.Checkpoint,
		Runtime: step.Runtime,
	}
}

// secretEnv returns the variables that a step gets from secrets: its own, and those of the job that it does not
// override. The result is not nil.
func secretEnv(spec *pipeline.Job, step pipeline.Step, reserved map[string]string) map[string]string {
	env := make(map[string]string)
	maps.Copy(env, spec.SecretEnv)
	maps.DeleteFunc(env, func(key, _ string) bool { _, own := step.Env[key]; return own || slices.Contains(step.Secrets, key) })
	if step.Runtime != nil {
		maps.DeleteFunc(env, func(key, _ string) bool { return step.Runtime.Env[key] != "" })
	}
	maps.Copy(env, step.SecretEnv)
	maps.DeleteFunc(env, func(key, _ string) bool { _, taken := reserved[key]; return taken })
	return env
}

func artifacts(spec *pipeline.Artifacts) *supervise.Artifacts {
	if spec == nil {
		return nil
	}
	a := &supervise.Artifacts{
		Paths: spec.Paths, Exclude: spec.Exclude, When: spec.When, JUnit: spec.JUnit, Coverage: spec.Coverage, Named: spec.Named,
	}
	if len(a.Paths) > 0 || len(a.Named) > 0 {
		a.File = ArtifactsFile
	}
	if len(a.JUnit) > 0 {
		a.JUnitFile = JUnitFile
	}
	return a
}

func envList(env map[string]string) []string {
	list := make([]string, 0, len(env))
	for _, key := range slices.Sorted(maps.Keys(env)) {
		list = append(list, key+"="+env[key])
	}
	return list
}
