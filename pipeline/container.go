package pipeline

// This file reads the keys of Container and HostAccess.

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	maxMounts         = 32 // volumes, or devices, of a container
	maxGPUs           = 64
	maxEntrypointArgs = 100
	// reservedDir holds the workspace and narwhal's own files in a container.
	reservedDir = "/narwhal"
)

var pullPolicies = []string{string(PullAlways), string(PullIfNotPresent), string(PullNever)}

// containerFields are valid at the top level, and in a job, a step and a service.
var containerFields = []field{
	{"user", text, "The user that runs the commands, as NAME, UID or USER:GROUP; default: the image's."},
	{"workdir", text, "The directory in which commands start; for jobs and steps, it may be relative to the workspace."},
	{"entrypoint", either(text, texts), "A program that wraps the shell of each step, or a service's entrypoint."},
	{"pull", choice(pullPolicies...), "When to pull the image; default: the node's policy."},
	{"docker", boolean, "Provide the Docker socket. Needs the capability docker."},
	{"privileged", boolean, "Run in privileged mode. Needs the capability privileged."},
	{"volumes", texts, "Host paths to mount, as /host/path:/container/path[:ro]. Needs the capability volumes."},
	{"devices", texts, "Host devices to provide, such as /dev/kvm. Needs the capability devices."},
	{"gpus", either(choice("all"), number(0, maxGPUs)), "The number of GPUs, or all. Needs the capability gpus."},
}

// containerSetting applies e to *container or *host if it is one of containerFields. It replaces the pointers, and does
// not modify their values. A zero value is stored as nil.
func (r *reader) containerSetting(container **Container, host **HostAccess, e entry) {
	c, h := valueOf(*container), valueOf(*host)
	switch e.key {
	case "user":
		setParsed(r, &c.User, e, "user", "a user", parseUser)
	case "workdir":
		setParsed(r, &c.Workdir, e, "workdir", "a directory", parseWorkdir)
	case "entrypoint":
		c.Entrypoint = r.entrypoint(e.value)
	case "pull":
		policy, _ := r.keyword(e.value, "pull", pullPolicies)
		c.Pull = PullPolicy(policy)
	case "docker":
		r.boolean(&h.Docker, e.value, "docker")
	case "privileged":
		r.boolean(&h.Privileged, e.value, "privileged")
	case "volumes":
		h.Volumes = readMounts(r, e, parseVolume, func(v Volume) string { return v.Target })
	case "devices":
		h.Devices = readMounts(r, e, parseDevice, func(device string) string { return device })
	case "gpus":
		setParsed(r, &h.GPUs, e, "gpus", `a number or "all"`, parseGPUs)
	default:
		return
	}
	*container, *host = nilIfZero(c), nilIfZero(h)
}

// stepContainer reads a step's containerFields. Each key of host access replaces that of the job. A plugin or an image
// build does not inherit the job's access.
func (r *reader) stepContainer(step *Step, all []entry, job *HostAccess) {
	if hasEntry(all, "settings") || hasEntry(all, "build") {
		job = nil
	}
	host := job
	for _, e := range all {
		if hasEntry(all, "build") && slices.ContainsFunc(containerFields, func(f field) bool { return f.key == e.key }) {
			r.errorf(e.at, `%s: not allowed in a step with "build", which runs in narwhal's own builder`, e.key)
			continue
		}
		r.containerSetting(&step.Container, &host, e)
	}
	if !reflect.DeepEqual(host, job) {
		step.Host = new(valueOf(host))
	}
}

// serviceContainer reads a service's containerFields.
func (r *reader) serviceContainer(s *Service, all []entry) {
	for _, e := range all {
		r.containerSetting(&s.Container, &s.Host, e)
		if dir := valueOf(s.Container).Workdir; e.key == "workdir" && dir != "" && !path.IsAbs(dir) {
			r.errorf(e.value, "workdir: %s: a service has no workspace, so use an absolute path", quote(dir))
		}
	}
}

func valueOf[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

func nilIfZero[T any](v T) *T {
	if reflect.ValueOf(v).IsZero() {
		return nil
	}
	return &v
}

func parseUser(s string) (string, error) {
	user, group, hasGroup := strings.Cut(s, ":")
	valid := func(name string) bool {
		_, err := strconv.ParseInt(name, 10, 32)
		return matches(name, "a0_", "a0_.-", 64) && (err == nil || !isDigits(name))
	}
	if !valid(user) || hasGroup && !valid(group) {
		return "", errors.New("expected a name or an ID with an optional group, such as node, 1000 or 1000:1000")
	}
	return s, nil
}

func parseWorkdir(s string) (string, error) {
	switch clean := path.Clean(s); {
	case strings.TrimSpace(s) == "" || len(s) > maxPathLen || strings.ContainsFunc(s, isControl):
		return "", fmt.Errorf("expected one line of 1 to %d bytes", maxPathLen)
	case !path.IsAbs(clean) && !isInside(clean):
		return "", errors.New("expected a path inside the workspace, or an absolute path")
	default:
		return clean, nil
	}
}

func parseGPUs(s string) (int, error) {
	if s == "all" {
		return AllGPUs, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 || n > maxGPUs {
		return 0, fmt.Errorf(`expected "all" or an integer from 0 to %d`, maxGPUs)
	}
	return n, nil
}

// entrypoint reads a list of arguments, or a string that is split at spaces. It returns [""] for an empty value.
func (r *reader) entrypoint(n *yaml.Node) (args []string) {
	if n.Kind != yaml.SequenceNode {
		s, ok := r.scalar(n, "entrypoint", "a string or a list of strings")
		if ok && strings.ContainsAny(s, `"'\`) {
			r.errorf(n, "entrypoint: %s: a string is only split at spaces; write a list to quote arguments", quote(s))
		}
		args = strings.Fields(s)
	} else {
		items, _ := r.items(n, "entrypoint")
		args = r.argumentList(items, "entrypoint")
	}
	switch {
	case len(args) == 0:
		return []string{""}
	case len(args) > maxEntrypointArgs:
		r.errorf(n, "entrypoint: too many arguments; the limit is %d", maxEntrypointArgs)
	case len(args) > 1 && args[0] == "":
		r.errorf(n, `entrypoint: the program must not be empty; write [""] for no entrypoint`)
	}
	return args
}

// readMounts reads a list of volumes or devices. target returns the path of an element in the container.
func readMounts[T any](r *reader, e entry, parse func(string) (T, error), target func(T) string) (all []T) {
	items, _ := r.items(e.value, e.key)
	if len(items) > maxMounts {
		r.errorf(items[maxMounts], "%s: too many entries; the limit is %d", e.key, maxMounts)
		return nil
	}
	for _, line := range r.lines(items, e.key, 2*maxPathLen) {
		mount, err := parse(line.text)
		switch {
		case err != nil:
			r.errorf(line.at, "%s: %v", e.key, err)
		case slices.ContainsFunc(all, func(other T) bool { return target(other) == target(mount) }):
			r.errorf(line.at, "%s: duplicate path %s", e.key, quote(target(mount)))
		default:
			all = append(all, mount)
		}
	}
	return all
}

// parseVolume parses SOURCE:TARGET[:ro|:rw].
func parseVolume(s string) (v Volume, err error) {
	parts := strings.Split(s, ":")
	switch {
	case len(parts) < 2 || len(parts) > 3 || len(parts) == 3 && parts[2] != "ro" && parts[2] != "rw":
		return v, fmt.Errorf("%s: expected /host/path:/container/path, optionally followed by :ro", quote(s))
	case matches(parts[0], "a0", "a0_.-", maxPathLen):
		return v, fmt.Errorf(`%s: named volumes are not supported; use a host path, or "cache" to keep files`, quote(s))
	}
	v.ReadOnly = len(parts) == 3 && parts[2] == "ro"
	if v.Source, err = cleanPath(parts[0]); err != nil {
		return v, err
	}
	if v.Source == "/var/run/docker.sock" || v.Source == "/run/docker.sock" {
		return v, errors.New(`use "docker: true" for the Docker socket`)
	}
	if v.Target, err = cleanPath(parts[1]); err == nil && (v.Target == "/" || IsWithin(v.Target, reservedDir)) {
		err = fmt.Errorf("cannot mount a volume at %s; use a path other than / and outside %s", quote(v.Target), reservedDir)
	}
	return v, err
}

// parseDevice parses a path in /dev. It also accepts Docker's form SOURCE:TARGET, if both are the same.
func parseDevice(s string) (string, error) {
	source, target, renamed := strings.Cut(s, ":/")
	if renamed && source != "/"+target {
		return "", fmt.Errorf("%s: a device has the same path in the container; write %s", quote(s), quote(source))
	}
	return cleanDevice(source)
}

// String returns the form that a file uses.
func (v Volume) String() string {
	if v.ReadOnly {
		return v.Source + ":" + v.Target + ":ro"
	}
	return v.Source + ":" + v.Target
}

// String describes the access. It returns "" if h is nil.
func (h *HostAccess) String() string {
	if h == nil {
		return ""
	}
	var all []string
	add := func(present bool, text string) {
		if present {
			all = append(all, text)
		}
	}
	add(h.Docker, "docker")
	add(h.Privileged, "privileged")
	for _, v := range h.Volumes {
		all = append(all, "volume "+v.String())
	}
	for _, device := range h.Devices {
		all = append(all, "device "+device)
	}
	add(h.GPUs == AllGPUs, "gpus all")
	add(h.GPUs > 0, fmt.Sprintf("gpus %d", h.GPUs))
	add(len(all) == 0, "no access")
	return strings.Join(all, ", ")
}

// writeContainer writes the rows of a job, a step or a service for c and h, which may be nil.
func writeContainer(b *strings.Builder, indent string, c *Container, h *HostAccess) {
	if c != nil {
		row(b, indent, "user", c.User)
		row(b, indent, "workdir", c.Workdir)
		row(b, indent, "entrypoint", quoted(c.Entrypoint))
		row(b, indent, "pull", string(c.Pull))
	}
	row(b, indent, "host", h.String())
}
