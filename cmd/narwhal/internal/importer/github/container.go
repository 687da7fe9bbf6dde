package github

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/workflow/dockerflags"
)

// runner converts runs-on and container. It returns false if the job needs another operating system.
func (j *job) runner() bool {
	var labels []string
	pos := j.in.Pos
	if r := j.in.RunsOn; r != nil {
		for _, s := range append([]*actionlint.String{r.LabelsExpr, r.Group}, r.Labels...) {
			if s != nil {
				labels, pos = append(labels, j.labels(s)...), s.Pos
			}
		}
	}
	c := j.in.Container
	if c != nil && c.Image != nil && !j.isEmpty(c.Image) {
		j.out.Container, j.machine.custom = j.container(c, nil), true
	}
	for _, label := range labels {
		has := func(parts ...string) bool { return containsAny(label, parts...) }
		switch j.arm = j.arm || has("-arm", "arm64"); {
		case has("windows", "macos"):
			j.problem(pos, "the job runs on "+draft.Quote(label)+", and narwhal runs jobs on Linux", "remove the job")
			return false
		case has("ubuntu", "debian", "codeberg-"), label == "docker":
			j.machine.jammy = has("22.04", "2204")
		case j.machine.custom:
			j.note(pos, "the runner label "+draft.Quote(label)+` is left out; to select nodes, add "labels"`)
		default:
			j.problem(pos, "the tools of the runner "+draft.Quote(label)+" are unknown",
				`check "image", and add "labels"`)
		}
	}
	if j.arm {
		j.out.Labels = []draft.Pair{{Name: "arch", Value: "arm64"}}
	}
	return true
}

// is reports whether a string has a value. If that differs between combinations, it requests separate jobs.
func (j *job) is(s *actionlint.String, want string) bool {
	var matches []string
	for _, r := range j.rowValues(s) {
		text, known := r.literal()
		matches = append(matches, strconv.FormatBool(known && text == want && r.err == nil))
	}
	j.splitBy(matches)
	return matches[0] == "true"
}

func (j *job) isEmpty(s *actionlint.String) bool { return j.is(s, "") }

func (j *job) labels(s *actionlint.String) (all []string) {
	if r := j.uniform(j.rowValues(s)); len(r.choices) == 1 && r.choices[0].kind == arrayKind {
		for _, item := range r.choices[0].items {
			all = append(all, strings.ToLower(item.text.String()))
		}
		return all
	}
	return []string{strings.ToLower(j.literal(s))}
}

func containsAny(s string, parts ...string) bool {
	for _, part := range parts {
		if strings.Contains(s, part) {
			return true
		}
	}
	return false
}

// container converts the container of a service, or of the job if service is nil.
func (j *job) container(c *actionlint.Container, service *draft.Service) draft.Container {
	out := draft.Container{Image: draft.Text(strings.TrimPrefix(string(j.text(c.Image)), "docker://"))}
	if service == nil {
		out.Env = j.out.Env
	} else {
		for _, v := range j.variables(c.Env) {
			if !v.store(&out.Env) {
				j.problem(c.Pos, "the variable "+v.name+" is unknown before the job starts", "write the value itself")
			}
		}
	}
	if c.Credentials != nil {
		j.note(c.Pos, `store the credentials for the image with "narwhal registry set"`)
	}
	if len(c.Volumes) > 0 || service == nil && len(c.Ports) > 0 {
		j.problem(c.Pos, "the container has volumes or publishes ports", `use the workspace, or "volumes" with a grant`)
	}
	flags, err := dockerflags.Parse(j.literal(c.Options))
	ok := err == nil
	for _, f := range flags {
		ok = j.option(&out, service, f.Name, f.Value) && ok
	}
	if !ok {
		j.problem(c.Options.Pos, "not all of the options "+draft.Quote(c.Options.Value)+" have an equivalent",
			"convert them by hand")
	}
	return out
}

func (j *job) option(out *draft.Container, service *draft.Service, name, text string) bool {
	switch name {
	case "--user":
		out.User = draft.Lit(text)
	case "--privileged":
		out.Privileged = true
	case "--env":
		name, text, ok := strings.Cut(text, "=")
		out.Env.Set(name, draft.Lit(text))
		return ok
	case "--health-cmd":
		if service != nil {
			service.ReadyCommand = draft.Lit(text)
		}
	case "--health-interval", "--health-timeout", "--health-retries", "--health-start-period":
		j.note(j.in.Pos, "the timing of health checks is left out: narwhal waits up to 5 minutes for a service")
	case "--init", "--shm-size":
		j.note(j.in.Pos, name+" is left out: narwhal reaps processes, and /dev/shm is as large as the memory limit")
	default:
		return false
	}
	return true
}

func (j *job) services() {
	all := j.in.Services
	if all == nil {
		return
	}
	if all.Expression != nil {
		j.problem(all.Pos, `"services" is an expression`, "list the services")
	}
	for _, in := range inOrder(all.Value, func(s *actionlint.Service) *actionlint.Pos { return s.Name.Pos }) {
		if in.Container == nil || j.isEmpty(in.Container.Image) {
			continue
		}
		s := draft.Service{Name: strings.ReplaceAll(strings.ToLower(in.Name.Value), "_", "-"),
			ReadyTimeout: 5 * time.Minute}
		if j.machine.custom && strings.Contains(in.Name.Value, "_") {
			j.problem(in.Name.Pos, "a host name cannot contain _", "use the name "+draft.Quote(s.Name)+" in the steps")
		}
		s.Container = j.container(in.Container, &s)
		for _, port := range in.Container.Ports {
			j.publish(&s, strings.ToLower(in.Name.Value), port)
		}
		if s.ReadyCommand == "" && s.ReadyPort == 0 {
			s.ReadyTimeout = 0
		}
		j.out.Services = append(j.out.Services, s)
	}
}

// publish makes a service's port available on localhost, as on a runner.
func (j *job) publish(s *draft.Service, id string, mapping *actionlint.String) {
	outer, inner, _ := strings.Cut(strings.TrimSuffix(j.literal(mapping), "/tcp"), ":")
	host, hostErr := strconv.ParseUint(outer, 10, 16)
	port, err := strconv.ParseUint(cmp.Or(inner, outer), 10, 16)
	if err != nil || hostErr != nil {
		j.problem(mapping.Pos, "the port "+draft.Quote(mapping.Value)+" is not HOST:CONTAINER",
			"connect to the service by its name")
		return
	}
	j.ports[id+":"+cmp.Or(inner, outer)] = outer
	if s.ReadyCommand == "" && s.ReadyPort == 0 {
		s.ReadyPort = int(port)
	}
	if j.machine.custom || !j.flow.onGitHub() { // the steps use the service's name
		return
	}
	j.note(mapping.Pos, "socat forwards the services' ports from localhost; steps can also use the services' names")
	j.machine.install("socat")
	j.machine.commands = append(j.machine.commands, draft.Lit(fmt.Sprintf(
		"socat TCP-LISTEN:%[1]d,fork,reuseaddr TCP:%[2]s:%[3]d >/dev/null 2>&1 &\n"+
			"socat -u /dev/null TCP:127.0.0.1:%[1]d,retry=100,interval=0.1", host, draft.ShellQuote(s.Name), port)))
}
