package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/dockerflags"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const maxServices = 16

// splitContainer separates the parts of a container's template that can read secrets from the rest.
func splitContainer(template expr.Value) (rest, env expr.Value) {
	if template.Kind() != expr.Object {
		return template, env
	}
	var fields []expr.Field
	for key, v := range template.Fields() {
		switch {
		case key == "env" && v.Kind() == expr.Object:
			env = v
		case key == "credentials":
			fields = append(fields, expr.Field{Key: key, Value: expr.Boolean(true)})
		default:
			fields = append(fields, expr.Field{Key: key, Value: v})
		}
	}
	return expr.Map(fields...), env
}

// readContainer evaluates a container without the env of splitContainer. It returns nil if the image is empty. key is
// the job's key that has the container.
func (in *instance) readContainer(key string, template expr.Value) (*container, error) {
	v, err := in.scope.Expand(template)
	if err != nil {
		return nil, err
	}
	if readsRunner(expr.ReferencesIn(template)) {
		const message = "github.workspace is not known before the job starts; the job's container has the workspace " +
			"already, and a service cannot mount it"
		_ = in.mistake(key, message) // the caller adds the position
		return nil, errors.New(message)
	}
	return in.evaluatedContainer(key, v)
}

func (in *instance) evaluatedContainer(key string, v expr.Value) (*container, error) {
	if v.Kind() != expr.Object {
		v = expr.Map().With("image", v)
	}
	keys := []string{"image", "env", "ports", "volumes", "options", "credentials"}
	if key == "services" {
		keys = append(keys, "cmd", "command", "entrypoint")
	}
	image, err := toText(v.Get("image"))
	image = strings.TrimPrefix(strings.TrimSpace(image), "docker://")
	if in.unreliable(key) && pipeline.CheckImage(image) != nil {
		image = "unknown" // the other settings decide the access of a placeholder
	}
	if key == "container" && in.keepsRunnerImage() {
		image = ""
	} else if image == "" {
		return nil, cmp.Or(err, checkKeys(v, keys...))
	} else {
		err = cmp.Or(err, pipeline.CheckImage(image))
	}
	c := &container{image: image, env: make(map[string]string), health: defaultHealth}
	if err := cmp.Or(checkKeys(v, keys...), err, c.read(v)); err != nil {
		return nil, err
	}
	if !v.Get("credentials").IsNull() {
		in.warnf(key, `"credentials" is not used; narwhal pulls with those that "narwhal registry set" has stored`)
	}
	if len(c.ignored) > 0 {
		in.warnf(key, "narwhal ignores the options %s", strings.Join(sortedSet(c.ignored), ", "))
	}
	return c, in.useVolumes(c)
}

// keepsRunnerImage reports whether "container" is a mapping without an image, which Forgejo and Gitea accept.
func (in *instance) keepsRunnerImage() bool {
	for key := range in.job.Container.Fields() {
		if key == "image" || expr.HasExpression(expr.Str(key)) {
			return false
		}
	}
	return in.job.Container.Kind() == expr.Object
}

// useVolumes rejects a named volume that two containers of a job share. Otherwise it is an ordinary directory.
func (in *instance) useVolumes(c *container) error {
	for _, name := range c.namedVolumes {
		if slices.Contains(in.volumes, name) {
			return fmt.Errorf("containers cannot share the named volume %.60q; use a path of the host, or the network", name)
		}
	}
	in.volumes = append(in.volumes, c.namedVolumes...)
	return nil
}

// setContainer applies "container". It returns the templates of the variables that only the supervisor can evaluate.
func (in *instance) setContainer(job *pipeline.Job) (lateEnv expr.Value, err error) {
	template, env := splitContainer(in.job.Container)
	var early, late []expr.Field
	for name, v := range env.Fields() {
		refs := expr.ReferencesIn(v)
		if readsOnly(refs, "vars", "inputs", "matrix", "strategy") {
			early = append(early, expr.Field{Key: name, Value: v})
		} else {
			late = append(late, expr.Field{Key: name, Value: v})
		}
	}
	if late != nil {
		lateEnv = expr.ExactMap(late...)
	}
	if early != nil {
		template = template.With("env", expr.ExactMap(early...))
	}
	c, err := in.readContainer("container", template)
	if c == nil || err != nil {
		return lateEnv, err
	}
	if len(c.ports) > 0 || c.health.command != "" {
		in.warnf("container", "narwhal ignores the ports and the health check of a job's container")
	}
	if c.keys.Docker && in.input.Work.Workflow.Actions.PrefersPrivateEngine(in.previews()) {
		c.keys.Docker = false // the private engine has that socket
		job.Workflow.Docker = &jobspec.Docker{PrivateEngine: true}
	}
	c.entrypoint = nil // GitHub replaces it too
	job.Image, job.Env = cmp.Or(c.image, job.Image), nilIfEmpty(c.env)
	job.Container, job.Host, err = c.access()
	job.Container = cmp.Or(job.Container, new(pipeline.Container)) // without one, the executor ignores the image's USER
	return lateEnv, err
}

var serviceName = lazyregexp.New(`^[a-z0-9][a-z0-9_.-]{0,62}$`)

// setServices applies "services". A service with an empty image is left out.
func (in *instance) setServices(job *pipeline.Job) error {
	if in.job.Services.Kind() != expr.Object {
		return in.addComputedServices(job, in.job.Services)
	}
	for id, v := range in.job.Services.Fields() {
		template, env := splitContainer(v)
		if expr.HasExpression(expr.Str(id)) {
			if err := in.addComputedServices(job, expr.Map().With(id, v)); err != nil {
				return err
			}
			continue
		}
		c, err := in.readContainer("services", template)
		if err == nil {
			err = in.addService(job, id, c, env)
		}
		if err != nil {
			return fmt.Errorf("%.60s: %w", id, err)
		}
	}
	return nil
}

// addComputedServices adds services whose names are the result of an expression.
func (in *instance) addComputedServices(job *pipeline.Job, template expr.Value) error {
	if !readsOnly(expr.ReferencesIn(template), "github", "vars", "inputs", "needs", "matrix", "strategy") {
		return errors.New("a service whose name is an expression cannot read secrets or env; write its name")
	}
	all, err := in.scope.Expand(template)
	if err != nil {
		return err
	}
	if all.Kind() != expr.Object && !isEmpty(all) {
		return wrongType(all, "a mapping")
	}
	for id, v := range all.Fields() {
		c, err := in.evaluatedContainer("services", v)
		if err == nil {
			err = in.addService(job, id, c, expr.Value{})
		}
		if err != nil {
			return fmt.Errorf("%.60s: %w", id, err)
		}
	}
	return nil
}

// addService adds a service unless c is nil. env holds the templates of further variables.
func (in *instance) addService(job *pipeline.Job, id string, c *container, env expr.Value) (err error) {
	name := strings.ToLower(id)
	switch {
	case c == nil:
		return nil
	case !serviceName.MatchString(name) || name == "localhost":
		return errors.New(`the name is not a host name; use up to 63 letters, digits, "_", "." and "-"`)
	case slices.ContainsFunc(job.Services, func(s pipeline.Service) bool { return s.Name == name }):
		return errors.New("another service has the same name")
	case len(job.Services) == maxServices:
		return fmt.Errorf("a job can have at most %d services", maxServices)
	}
	s := pipeline.Service{Name: name, Image: c.image, Command: c.command, Ready: c.health.ready()}
	if s.Container, s.Host, err = c.access(); err != nil {
		return err
	}
	secrets := make(map[string]string)
	for variable, template := range env.Fields() {
		text, secret, err := in.serviceVariable(template)
		if err = cmp.Or(err, c.setVariable(variable, text)); err != nil {
			return fmt.Errorf("env.%.60s: %w", variable, err)
		}
		if secret != "" {
			secrets[variable] = secret
		}
	}
	maps.DeleteFunc(c.env, func(variable, _ string) bool { return secrets[variable] != "" })
	s.Env, s.SecretEnv = nilIfEmpty(c.env), nilIfEmpty(secrets)
	job.Services = append(job.Services, s)

	if interval := c.health.firstInterval(); interval > 0 {
		if job.Workflow.HealthIntervals == nil {
			job.Workflow.HealthIntervals = make(map[string]time.Duration)
		}
		job.Workflow.HealthIntervals[name] = interval
	}
	return addPorts(job.Workflow, name, c.ports)
}

func addPorts(spec *jobspec.Spec, service string, ports []dockerflags.Port) (err error) {
	for _, p := range ports {
		port := jobspec.Port{Service: service, Port: p.Container, Local: p.Host, UDP: p.UDP}
		if spec.Ports, err = jobspec.AddPort(spec.Ports, port); err != nil {
			return err
		}
	}
	return nil
}

func nilIfEmpty(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}
