package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/workflow/dockerflags"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// container is an evaluated container of a job or a service.
type container struct {
	image               string
	env                 map[string]string
	entrypoint, command []string
	ports               []dockerflags.Port
	health              health
	keys                containerKeys
	namedVolumes        []string
	ignored             []string // options that have no effect
}

// containerKeys holds the options that are keys of a job in narwhal.yml.
type containerKeys struct {
	User       string   `json:"user,omitempty"`
	Workdir    string   `json:"workdir,omitempty"`
	Docker     bool     `json:"docker,omitempty"`
	Privileged bool     `json:"privileged,omitempty"`
	Volumes    []string `json:"volumes,omitempty"`
	Devices    []string `json:"devices,omitempty"`
	GPUs       string   `json:"gpus,omitempty"`
}

// read applies an evaluated container. Its keys override its options, as at GitHub.
func (c *container) read(v expr.Value) error {
	options, err := toText(v.Get("options"))
	flags, parseErr := dockerflags.Parse(options)
	if err = cmp.Or(err, parseErr); err != nil {
		return fmt.Errorf("options: %w", err)
	}
	for _, port := range toList(v.Get("ports")) {
		flags = append(flags, dockerflags.Flag{Name: "--publish", Value: port.String()})
	}
	for _, volume := range toList(v.Get("volumes")) {
		flags = append(flags, dockerflags.Flag{Name: "--volume", Value: volume.String()})
	}
	if entrypoint := v.Get("entrypoint"); !isEmpty(entrypoint) {
		flags = append(flags, dockerflags.Flag{Name: "--entrypoint", Value: entrypoint.String()})
	}
	for _, f := range flags {
		if err := c.apply(f); err != nil {
			return err
		}
	}
	if c.command, err = dockerflags.Words(v.Get("command").String()); err != nil {
		return fmt.Errorf("command: %w", err)
	}
	for _, word := range toList(v.Get("cmd")) { // Forgejo's form
		c.command = append(c.command, word.String())
	}
	if env := v.Get("env"); env.Kind() != expr.Object && !isEmpty(env) {
		return fmt.Errorf("env: %w", wrongType(env, "a mapping"))
	}
	for name, value := range v.Get("env").Fields() {
		text, err := toText(value)
		if err = cmp.Or(err, c.setVariable(name, text)); err != nil {
			return fmt.Errorf("env.%.60s: %w", name, err)
		}
	}
	return nil
}

func (c *container) setVariable(name, value string) error {
	if name == "" || strings.ContainsAny(name, "=\x00\n") || expr.HasExpression(expr.Str(name)) {
		return errors.New("invalid name of a variable")
	}
	if strings.ContainsRune(value, 0) || len(value) > 64<<10 {
		return errors.New("the value must be text of up to 64 KiB")
	}
	c.env[name] = strings.ToValidUTF8(value, "\uFFFD")
	return nil
}

func (c *container) apply(f dockerflags.Flag) (err error) {
	switch f.Name {
	case "--user":
		c.keys.User = f.Value
	case "--workdir":
		c.keys.Workdir = f.Value
	case "--privileged":
		c.keys.Privileged = f.Value != "false"
	case "--device":
		c.keys.Devices = append(c.keys.Devices, f.Value)
	case "--gpus":
		c.keys.GPUs = f.Value
	case "--entrypoint":
		c.entrypoint = []string{f.Value}
	case "--volume":
		c.addVolume(f.Value)
	case "--publish":
		ports, err := dockerflags.ParsePorts(f.Value)
		c.ports = append(c.ports, ports...)
		return err
	case "--env":
		name, value, ok := strings.Cut(f.Value, "=")
		if !ok {
			return fmt.Errorf("--env %.60s has no value; write NAME=VALUE", name)
		}
		return c.setVariable(name, value)
	case "--link": // every service is reachable under its name
		if name, alias, ok := strings.Cut(f.Value, ":"); ok && alias != name {
			return fmt.Errorf("--link cannot give the service %.60q another name; rename the service", name)
		}
	case "--no-healthcheck":
		c.health.disabled = true
	case "--init", "--interactive", "--tty", "--rm", "--shm-size":
		// narwhal reaps processes, and /dev/shm is as large as the memory limit.
	case "--cpus", "--memory", "--memory-swap", "--tmpfs", "--ulimit", "--name", "--hostname", "--label", "--restart",
		"--log-driver", "--log-opt", "--ipc":
		c.ignored = append(c.ignored, f.Name)
	default:
		return c.health.apply(f)
	}
	return nil
}

func (c *container) addVolume(text string) {
	source, _, hasTarget := strings.Cut(text, ":")
	switch {
	case !hasTarget: // an anonymous volume is an ordinary directory of the container
	case source == "/var/run/docker.sock" || source == "/run/docker.sock":
		c.keys.Docker = true
	case !path.IsAbs(source) && !strings.HasPrefix(source, "."):
		c.namedVolumes = append(c.namedVolumes, source)
	default:
		c.keys.Volumes = append(c.keys.Volumes, text)
	}
}

// access returns the container's settings and its access to the host. Package pipeline checks them, so that the rules
// are those of narwhal.yml.
func (c *container) access() (*pipeline.Container, *pipeline.HostAccess, error) {
	var job pipeline.Job
	if keys, _ := json.Marshal(c.keys); string(keys) != "{}" { // strings and booleans cannot fail
		text := strings.TrimSuffix(strings.ReplaceAll(string(keys), "${", "$${"), "}")
		file, err := pipeline.Read("", []byte(`{"jobs": {"job": `+text+`, "steps": [{"command": "true"}]}}}`), pipeline.Options{})
		var planned pipeline.Pipeline
		if err == nil {
			planned, err = file.Plan(pipeline.Facts{})
		}
		if errs, ok := errors.AsType[pipeline.Errors](err); ok {
			err = errors.New(errs[0].Message)
		}
		if err != nil {
			return nil, nil, err
		}
		job = planned.Jobs[0]
	}
	if c.entrypoint != nil {
		job.Container = cmp.Or(job.Container, new(pipeline.Container))
		job.Container.Entrypoint = c.entrypoint
	}
	return job.Container, job.Host, nil
}

// health holds the options of a health check.
type health struct {
	disabled                       bool
	command                        string
	interval, timeout, startPeriod time.Duration
	startInterval                  time.Duration
	retries                        int
	setsInterval                   bool
}

// defaultHealth has Docker's defaults.
var defaultHealth = health{interval: 30 * time.Second, timeout: 30 * time.Second, startInterval: 5 * time.Second, retries: 3}

func (h *health) apply(f dockerflags.Flag) (err error) {
	switch f.Name {
	case "--health-cmd":
		h.command = f.Value
	case "--health-interval":
		h.interval, err = time.ParseDuration(f.Value)
		h.setsInterval = true
	case "--health-start-interval":
		h.startInterval, err = time.ParseDuration(f.Value)
	case "--health-timeout":
		h.timeout, err = time.ParseDuration(f.Value)
	case "--health-start-period":
		h.startPeriod, err = time.ParseDuration(f.Value)
	case "--health-retries":
		h.retries, err = strconv.Atoi(f.Value)
	default:
		return fmt.Errorf("narwhal does not support the option %.60q; remove it", f.Name)
	}
	if err != nil {
		return fmt.Errorf("invalid value %.60q for %s; use a duration such as 10s, or a number for the retries", f.Value, f.Name)
	}
	return nil
}

// firstInterval returns the time between the first checks, or 0 if the options leave it to the image.
func (h health) firstInterval() time.Duration {
	switch {
	case h.startPeriod > 0:
		return min(h.interval, h.startInterval)
	case h.setsInterval:
		return h.interval
	}
	return 0
}

// ready returns a check that waits as long as Docker can take to report a container as unhealthy, within limits.
func (h health) ready() *pipeline.Ready {
	if h.disabled {
		return &pipeline.Ready{Timeout: time.Minute} // it checks nothing, and replaces the image's check
	}
	if h.command == "" {
		return nil
	}
	seconds := h.startPeriod.Seconds() + float64(h.retries)*(h.interval.Seconds()+h.timeout.Seconds())
	timeout := time.Duration(min(max(seconds, 60), 3600)) * time.Second
	return &pipeline.Ready{Command: []string{"sh", "-c", h.command}, Timeout: timeout}
}
