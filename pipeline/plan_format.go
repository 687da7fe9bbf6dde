package pipeline

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/dockerflags"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// String formats the plan for users and golden files. It lists the jobs in file order, with defaults filled in.
func (p Pipeline) String() string {
	var b strings.Builder
	if p.Name != "" {
		fmt.Fprintf(&b, "pipeline %s\n", p.Name)
	}
	for _, s := range p.Schedules {
		fmt.Fprintf(&b, "schedule %s, %s, branch %s%s%s\n", s.Cron, s.Timezone, s.Branch,
			prefixed(", pipeline ", s.Pipeline), prefixed(" with ", assignments(s.Inputs)))
	}
	for _, job := range p.Jobs {
		job.write(&b)
	}
	return b.String()
}

// row writes a key and its value, unless the value is empty.
func row(b *strings.Builder, indent, key, value string) {
	if value != "" {
		fmt.Fprintf(b, "%s%-10s %s\n", indent, key, value)
	}
}

// prefixed returns prefix+value, or "" if value is empty.
func prefixed(prefix, value string) string {
	if value == "" {
		return ""
	}
	return prefix + value
}

func (j Job) write(b *strings.Builder) {
	fmt.Fprintf(b, "job %s\n", j.Name)
	r := func(key, value string) { row(b, "  ", key, value) }
	r("skipped", j.Skip)
	if len(j.Matrix) > 0 {
		r("matrix", j.Of+": "+assignments(j.Matrix))
	}
	if j.Shard.Total > 0 {
		r("parallel", fmt.Sprintf("%d of %d", j.Shard.Index, j.Shard.Total))
	}
	if j.Blocking {
		r("blocking", "the commit cannot pass without it")
	}
	if j.Auxiliary {
		r("auxiliary", "it only prepares other jobs")
	}
	if j.FailFast {
		r("fail fast", "cancels the other jobs of "+j.Of)
	}
	r("needs", strings.Join(j.Needs, ", "))
	for _, name := range slices.Sorted(maps.Keys(j.NeedOptions)) {
		row(b, "    ", name, j.NeedOptions[name].String())
	}
	r("when", j.When.String())
	r("deferred", j.Deferred.String())
	r("generates", j.Generate.String())
	r("trigger", j.Trigger.String())
	if j.Trigger == nil {
		r("image", j.Image)
		writeContainer(b, "  ", j.Container, j.Host)
		r("resources", j.describeResources())
		r("timeout", j.Timeout.String())
	}
	r("labels", assignments(j.Labels))
	r("env", formatEnv(j.Env, j.SecretEnv))
	r("secrets", strings.Join(j.Secrets, ", "))
	r("requests", j.Credentials.String())
	writeJobRuntime(r, j.Runtime)
	r("deploys to", j.Environment+prefixed(" at ", j.EnvironmentURL))
	r("retry", j.Retry.String())
	r("clone", j.Clone.String())
	if j.Priority != 0 {
		r("priority", fmt.Sprint(j.Priority))
	}
	if j.OnNodeLoss != NodeLossRerun {
		r("node loss", string(j.OnNodeLoss))
	}
	r("group", j.Concurrency.String())
	if j.AllowFailure {
		r("failure", "allowed")
	}
	for _, s := range j.Services {
		r("service", s.String())
		writeContainer(b, "    ", s.Container, s.Host)
		row(b, "    ", "env", formatEnv(s.Env, s.SecretEnv))
		row(b, "    ", "command", quoted(s.Command))
		row(b, "    ", "ready", s.Ready.String())
	}
	for _, c := range j.Cache {
		r("cache", c.String())
	}
	r("cache", prefixed("remote for ", strings.Join(buildcache.Select(j.BuildCache, nil), ", ")))
	r("reuse", j.Reuse.String())
	r("artifacts", j.Artifacts.String())
	if j.Artifacts != nil {
		for _, a := range j.Artifacts.Named {
			files := Artifacts{Paths: a.Paths, Exclude: a.Exclude, When: a.When, ExpireIn: a.ExpireIn}
			r("artifact", a.Name+": "+files.String())
		}
	}
	for _, step := range j.Steps {
		step.write(b, j.Steps)
	}
}

func (s Step) write(b *strings.Builder, all []Step) {
	fmt.Fprintf(b, "  step %s\n", s.Name)
	r := func(key, value string) { row(b, "    ", key, value) }
	r("skipped", s.Skip)
	if s.Parallel {
		var names []string
		for _, i := range s.Needs {
			names = append(names, all[i].Name)
		}
		r("needs", cmp.Or(strings.Join(names, ", "), "nothing"))
	}
	r("when", s.When.String())
	writeStepRuntime(r, s.Runtime)
	r("image", s.Image)
	writeContainer(b, "    ", s.Container, s.Host)
	r("plugin", s.Plugin.String())
	s.Build.write(r)
	r("shell", string(s.Shell))
	r("install", strings.Join(s.Dependencies, " "))
	r("env", formatEnv(s.Env, s.SecretEnv))
	r("secrets", strings.Join(s.Secrets, ", "))
	if s.Timeout > 0 {
		r("timeout", s.Timeout.String())
	}
	r("retry", s.Retry.String())
	if s.AllowFailure {
		r("failure", "allowed")
	}
	if s.Checkpoint {
		r("checkpoint", "saved after the step")
	}
	for _, command := range s.Command {
		sign := "$"
		for line := range strings.SplitSeq(strings.TrimSuffix(command, "\n"), "\n") {
			fmt.Fprintf(b, "    %s %s\n", sign, line)
			sign = ">"
		}
	}
}

// String returns "" for the default condition, which is to run after success.
func (w When) String() string {
	s := string(w.On)
	if w.Cleanup != (Cleanup{}) {
		s = strings.Join(w.statuses(), " or ")
	}
	if w.Except != 0 {
		s += ", unless a dependency is canceled"
	}
	if w.Manual {
		s = strings.TrimPrefix(s+", manual", ", ")
	}
	return s
}

// String describes the number of retries and their conditions.
func (r *Retry) String() string {
	if r == nil {
		return ""
	}
	s := fmt.Sprintf("%d times", r.Max)
	for i, c := range r.When {
		s += []string{", after ", " or "}[min(i, 1)] + string(c)
	}
	if len(r.ExitCodes) > 0 {
		s += ", exit codes " + strings.Trim(fmt.Sprint(r.ExitCodes), "[]")
	}
	if r.Backoff > 0 {
		s += ", backoff " + r.Backoff.String()
	}
	return s
}

// String describes the group and its limit.
func (c *Concurrency) String() string {
	if c == nil {
		return ""
	}
	unit := "jobs"
	if c.PerBuild {
		unit = "builds"
	}
	s := fmt.Sprintf("%s, %s %d", c.Group, unit, c.Limit)
	if c.CancelInProgress {
		s += ", cancel in progress"
	}
	return s
}

// String returns the service's name and image.
func (s Service) String() string { return s.Name + " " + s.Image }

// String describes the readiness check and its timeout.
func (r *Ready) String() string {
	switch {
	case r == nil:
		return ""
	case r.Port > 0:
		return fmt.Sprintf("port %d within %s", r.Port, r.Timeout)
	}
	return fmt.Sprintf("%s within %s", quoted(r.Command), r.Timeout)
}

// String describes the keys, paths and policy.
func (c Cache) String() string {
	return c.Key + prefixed(" else ", strings.Join(c.RestoreKeys, ", ")) +
		prefixed(": ", strings.Join(c.Paths, ", ")) + prefixed(", ", string(c.Policy))
}

// String describes the files, when they are saved and how long they are kept.
func (a *Artifacts) String() string {
	if a == nil {
		return ""
	}
	s := strings.Join(a.Paths, ", ") + prefixed(" without ", strings.Join(a.Exclude, ", ")) +
		prefixed("; junit ", strings.Join(a.JUnit, ", ")) + prefixed("; coverage ", strings.Join(a.Coverage, ", ")) +
		prefixed("; ", string(a.When))
	if a.ExpireIn > 0 {
		s += "; for " + a.ExpireIn.String()
	}
	return strings.TrimPrefix(s, "; ")
}

// quoted quotes and joins arguments, so that their boundaries are visible.
func quoted(args []string) string {
	var all []string
	for _, a := range args {
		all = append(all, fmt.Sprintf("%q", a))
	}
	return strings.Join(all, " ")
}

// String formats CPU, memory and disk in the units that a file uses.
func (r Resources) String() string {
	s := fmt.Sprintf("cpu %dm, memory %s", r.CPU, display.Quantity(r.Memory))
	if r.Disk > 0 {
		s += ", disk " + display.Quantity(r.Disk)
	}
	return s
}

// String lists the options that differ from a plain, full checkout.
func (c Clone) String() string {
	var all []string
	if c.Depth > 0 {
		all = append(all, fmt.Sprintf("depth %d", c.Depth))
	}
	for _, flag := range []struct {
		on   bool
		name string
	}{{c.Submodules, "submodules"}, {c.LFS, "lfs"}, {c.Merge, "merge"}, {c.Skip, "skip"}} {
		if flag.on {
			all = append(all, flag.name)
		}
	}
	return strings.Join(all, ", ")
}

// assignments formats m as A="1" B="2", sorted by key.
func assignments(m map[string]string) string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		all = append(all, fmt.Sprintf("%s=%q", k, m[k]))
	}
	return strings.Join(all, " ")
}

func writeJobRuntime(row func(key, value string), spec *jobspec.Spec) {
	if spec == nil {
		return
	}
	if spec.Program != "{}" {
		row("evaluates", spec.Program)
	}
	row("contexts", spec.Contexts)
	row("may read", strings.Join(spec.Secrets, ", "))
	for _, p := range spec.Ports {
		row("publishes", p.Service+" "+dockerflags.Port{Host: p.Local, Container: p.Port, UDP: p.UDP}.String())
	}
}

func writeStepRuntime(row func(key, value string), s *jobspec.Step) {
	if s == nil {
		return
	}
	row("id", s.ID)
	row("if", s.If)
	row("evaluates", assignments(s.Env))
	row("uses", s.Uses)
	row("with", assignments(s.With))
	if s.Run != "" {
		row("run", quoted([]string{s.Run}))
	}
	row("shell", s.Shell)
	row("workdir", s.Workdir)
}
