package github

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/dockerflags"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/internal/workflow/runson"
)

const runnerMemory = "4Gi" // as for a job of a workflow that narwhal runs

// runner converts runs-on and container. It returns false if the job cannot run on Linux.
func (j *job) runner() bool {
	j.at = j.keyPos("runs-on")
	all := j.perRow(j.in.RunsOn)
	if all == nil {
		j.problem(`"runs-on" depends on the build`, `set "image" and "labels"`)
		return true
	}
	var machines []runson.Machine
	for _, v := range all {
		labels, err := plan.RunnerLabels(v)
		if err != nil {
			j.problem("runs-on: "+err.Error(), correctInput)
		}
		m, _ := runson.Rules{}.Resolve(labels, false)
		machines = append(machines, m)
	}
	j.splitBy(mapTo(machines, func(m runson.Machine) string { return m.Foreign + toJSON(expr.Strings(m.Labels)) }))
	if label := machines[0].Foreign; label != "" {
		j.problem("runs-on: "+workflow.ForeignRunner(label), "remove the job")
		return false
	}
	j.at = j.keyPos("container")
	j.out.Container, _ = j.container("container", j.in.Container)
	j.out.Entrypoint = nil // GitHub replaces it
	if j.out.Image == "" {
		j.out.Image = j.columnText("image", mapTo(machines, func(m runson.Machine) string { return m.Image }))
		j.note("the runner's image is a third party's, and has fewer tools than GitHub's; use one that you trust")
	}
	for _, name := range slices.Sorted(maps.Keys(machines[0].Labels)) {
		j.out.Labels = append(j.out.Labels, draft.Pair{Name: name, Value: draft.Lit(machines[0].Labels[name])})
	}
	j.out.Memory = runnerMemory
	return true
}

// container converts the container of the job or of a service. Its image is empty if there is none.
func (j *job) container(key string, v expr.Value) (draft.Container, plan.Options) {
	if v.Kind() != expr.Object {
		if all := j.perRow(v); all != nil && slices.ContainsFunc(all, func(v expr.Value) bool { return !isScalar(v) }) {
			return j.container(key, j.constant(key, v))
		}
		v = expr.Map().With("image", v)
	}
	if all := j.perRow(v.Get("image")); all != nil {
		j.splitBy(mapTo(all, func(image expr.Value) string { return strconv.FormatBool(image.String() == "") }))
	}
	image := draft.Text(strings.TrimPrefix(string(j.setting("image", v.Get("image"))), "docker://"))
	rest := expr.Map()
	for name, value := range v.Fields() {
		if name == "credentials" {
			j.note(`store the credentials of images with "narwhal registry set"`)
		} else if name != "image" && name != "env" {
			rest = rest.With(name, value)
		}
	}
	o, err := plan.ReadOptions(j.constant(key, rest))
	if err != nil {
		j.problem(err.Error(), "convert it by hand")
	}
	if o.Ignored != nil {
		j.note("these options of a container are left out: " + strings.Join(o.Ignored, ", "))
	}
	for _, name := range o.NamedVolumes {
		if slices.Contains(j.volumes, name) {
			j.problem("containers cannot share the named volume "+draft.Quote(name), "use a path of the host, or the network")
		}
	}
	j.volumes = append(j.volumes, o.NamedVolumes...)
	c := draft.Container{
		Image: image, User: draft.Lit(o.User), Workdir: draft.Lit(o.Workdir), Entrypoint: draft.Lits(o.Entrypoint),
		Docker: o.Docker, Privileged: o.Privileged, Volumes: draft.Lits(o.Volumes), Devices: draft.Lits(o.Devices),
		GPUs: o.GPUs,
	}
	for _, name := range slices.Sorted(maps.Keys(o.Env)) {
		c.Env.Set(name, draft.Lit(o.Env[name]))
	}
	if key == "container" {
		j.setVariables(&c.Env, v.Get("env"))
	}
	return c, o
}

func (j *job) services() {
	j.at = j.keyPos("services")
	if j.in.Services.Kind() == expr.String {
		j.problem(`"services" is an expression`, "list the services")
	}
	for id, v := range j.in.Services.Fields() {
		c, o := j.container("services", v)
		if c.Image == "" {
			continue
		}
		s := draft.Service{Container: c, Name: draft.HostName(id), Args: draft.Lits(o.Command)}
		if s.Name != strings.ToLower(id) && (!j.in.Container.IsNull() || !j.flow.isIn(".github")) {
			j.problem("the name of a service has only letters, digits and -", "connect to "+draft.Quote(s.Name))
		}
		if o.Ready != nil && o.Ready.Command != nil {
			s.ReadyCommand, s.ReadyTimeout = draft.Lit(o.Ready.Command[len(o.Ready.Command)-1]), o.Ready.Timeout
		}
		if o.Ready == nil && o.Ports != nil && !o.Ports[0].UDP { // in place of the image's health check
			s.ReadyPort, s.ReadyTimeout = o.Ports[0].Container, 5*time.Minute
		}
		s.Ports = mapTo(o.Ports, dockerflags.Port.String)
		if v.Get("env").Kind() == expr.String {
			j.problem(`the "env" of a service is an expression`, "list its entries")
		}
		for name, value := range v.Get("env").Fields() {
			s.Env.Put(j.serviceVariable(name, value))
		}
		j.out.Services = append(j.out.Services, s)
	}
}

var soleSecret = lazyregexp.New(`(?i)^secrets\.(\w+)$`)

// serviceVariable converts a variable of a service, which starts before expressions are evaluated.
func (j *job) serviceVariable(name string, v expr.Value) draft.Variable {
	var template string
	for i, part := range expr.Split(v.String()) {
		if variable, ok := strings.CutPrefix(part, "env."); i%2 == 1 && ok && propertyName.MatchString(variable) {
			part = j.flow.in.Env.Merge(j.in.Env).Get(variable).String()
		} else if i%2 == 1 {
			part = wrap(part)
		}
		template += part
	}
	if m := soleSecret.FindStringSubmatch(operand(mapExpressions(template, j.resolve))); m != nil {
		return draft.Variable{Name: name, Secret: draft.SecretName(m[1])}
	}
	return draft.Variable{Name: name, Value: j.setting(name, expr.Str(template))}
}
