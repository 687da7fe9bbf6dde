package pipeline

import (
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
)

// AllCapabilities returns every capability.
func AllCapabilities() []Capability {
	return []Capability{CapImageBuild, CapEngine, CapDocker, CapPrivileged, CapVolumes, CapDevices, CapGPUs}
}

// ParseCapability returns the capability with the given name.
func ParseCapability(name string) (Capability, error) {
	var names []string
	for _, c := range AllCapabilities() {
		names = append(names, string(c))
	}
	if !slices.Contains(names, name) {
		return "", errors.New(invalidChoice(name, names))
	}
	return Capability(name), nil
}

// HostAccesses yields the host access of the job, of its services, and of its steps that are not skipped.
func (j *Job) HostAccesses() iter.Seq[*HostAccess] {
	return func(yield func(*HostAccess) bool) {
		if j.Host != nil && !yield(j.Host) {
			return
		}
		for i := range j.Services {
			if h := j.Services[i].Host; h != nil && !yield(h) {
				return
			}
		}
		for i := range j.Steps {
			if s := &j.Steps[i]; s.Host != nil && s.Skip == "" && !yield(s.Host) {
				return
			}
		}
	}
}

// HasHostAccess reports whether the job needs a capability other than CapImageBuild.
func (j *Job) HasHostAccess() bool {
	return slices.ContainsFunc(j.permissions(), func(p Permission) bool { return p.Capability != CapImageBuild })
}

// Capabilities returns the capabilities that the job needs, in the order of AllCapabilities. Skipped steps need none.
// j may be nil.
func (j *Job) Capabilities() []Capability {
	needs := j.permissions()
	if len(needs) == 0 {
		return nil
	}
	return slices.DeleteFunc(AllCapabilities(), func(c Capability) bool {
		return !slices.ContainsFunc(needs, func(p Permission) bool { return p.Capability == c })
	})
}

// permissions returns the permissions that a node needs to run the job. It may contain duplicates. j may be nil.
func (j *Job) permissions() (needs []Permission) {
	if j == nil {
		return nil
	}
	add := func(needed bool, c Capability) {
		if needed {
			needs = append(needs, Permission{Capability: c})
		}
	}
	for i := range j.Steps {
		add(j.Steps[i].Build != nil && j.Steps[i].Skip == "", CapImageBuild)
	}
	steps := j.StepRuntime().DockerUse()
	add(steps.Builder, CapImageBuild)
	add(steps.Engine, CapDocker)
	for h := range j.HostAccesses() {
		add(h.Docker, CapDocker)
		add(h.Privileged, CapPrivileged)
		for _, v := range h.Volumes {
			needs = append(needs, Permission{CapVolumes, v.Source, v.ReadOnly})
		}
		for _, device := range h.Devices {
			needs = append(needs, Permission{Capability: CapDevices, Path: device})
		}
		add(h.GPUs != 0, CapGPUs)
	}
	return needs
}

// Permission is a capability that a node allows, or that a job needs.
type Permission struct {
	Capability Capability
	// Path is a host path, and everything below it, for CapVolumes and CapDevices. For CapDocker it can be "shared", which
	// lets the jobs of workflows use the host's engine at the same time.
	Path     string
	ReadOnly bool // for CapVolumes
}

// sharedDocker implies CapDocker. An Allowlist has both, because earlier releases ignore it.
var sharedDocker = Permission{Capability: CapDocker, Path: "shared"}

// ParsePermission parses a value of --allow, such as "docker", "devices=/dev/kvm" or "volumes=/srv/data:ro".
func ParsePermission(text string) (Permission, error) {
	name, hostPath, hasPath := strings.Cut(strings.TrimSpace(text), "=")
	c, err := ParseCapability(name)
	if err != nil {
		return Permission{}, err
	}
	p := Permission{Capability: c}
	switch {
	case c == CapVolumes && hostPath == "":
		return p, errors.New("name a host path, as in volumes=/srv/cache or volumes=/srv/data:ro")
	case c == CapVolumes:
		hostPath, p.ReadOnly = strings.CutSuffix(strings.TrimSuffix(hostPath, ":rw"), ":ro")
		if strings.Contains(hostPath, ":") {
			return p, errors.New("name only the host path; the pipeline chooses the path in the container")
		}
		p.Path, err = cleanPath(hostPath)
	case c == CapDevices && hostPath == "":
		return p, errors.New("name a device or a directory of devices, as in devices=/dev/kvm")
	case c == CapDevices:
		p.Path, err = cleanDevice(hostPath)
	case c == CapDocker && hostPath == sharedDocker.Path:
		p = sharedDocker
	case c == CapDocker && hasPath:
		err = errors.New("the only value of docker is docker=shared")
	case hasPath:
		err = fmt.Errorf("%s takes no value", c)
	}
	return p, err
}

// String returns the form that ParsePermission reads.
func (p Permission) String() string {
	text := string(p.Capability) + prefixed("=", p.Path)
	if p.ReadOnly {
		text += ":ro"
	}
	return text
}

// Covers reports whether p permits need. It compares the paths as text, and does not resolve symbolic links.
func (p Permission) Covers(need Permission) bool {
	return p.Capability == need.Capability && (!p.ReadOnly || need.ReadOnly) && IsWithin(need.Path, p.Path)
}

// IsWithin reports whether the path name is dir or below it.
func IsWithin(name, dir string) bool {
	name, dir = path.Clean(name), path.Clean(dir)
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// cleanPath validates an absolute path of a volume or a device, and returns its shortest form.
func cleanPath(name string) (string, error) {
	clean := path.Clean(name)
	switch {
	case !path.IsAbs(name):
		return "", fmt.Errorf("%s is not an absolute path", quote(name))
	case slices.Contains(strings.Split(name, "/"), ".."):
		return "", fmt.Errorf(`%s contains ".."; write the path without it`, quote(name))
	case clean != strings.TrimSpace(clean):
		return "", fmt.Errorf("%s ends with a space", quote(name))
	case len(name) > maxPathLen || strings.ContainsFunc(name, isControl):
		return "", fmt.Errorf("%s is longer than %d bytes or contains a control character", quote(name), maxPathLen)
	}
	return clean, nil
}

func cleanDevice(name string) (string, error) {
	clean, err := cleanPath(name)
	switch permissions := clean[strings.LastIndex(clean, ":")+1:]; {
	case err != nil:
	case !IsWithin(clean, "/dev"):
		err = fmt.Errorf("%s is not in /dev", quote(name))
	case strings.Trim(permissions, "rwmo") == "": // other colons are common in /dev/serial/by-path
		err = fmt.Errorf("%s: a device has no options; write only its path", quote(name))
	}
	return clean, err
}

// Allowlist holds the permissions that a node gives to jobs, each in the form of Permission.String.
type Allowlist []string

// ParseAllowlist validates the values of --allow, and returns them sorted and without duplicates.
func ParseAllowlist(values []string) (Allowlist, error) {
	var list Allowlist
	for _, value := range values {
		p, err := ParsePermission(value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", quote(value), err)
		}
		list = append(list, p.String())
		if p == sharedDocker {
			list = append(list, string(CapDocker))
		}
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}

// Permissions returns the entries, except those that this release cannot parse.
func (a Allowlist) Permissions() (all []Permission) {
	for _, entry := range a {
		if p, err := ParsePermission(entry); err == nil {
			all = append(all, p)
		}
	}

	if docker := (Permission{Capability: CapDocker}); slices.Contains(all, sharedDocker) && !slices.Contains(all, docker) {
		all = append(all, docker)
	}
	return all
}

// Missing returns the entries that must be added to a for the job to run. j may be nil.
func (a Allowlist) Missing(j *Job) (missing Allowlist) {
	needs := j.permissions()
	if len(needs) == 0 {
		return nil
	}
	allowed := a.Permissions()
	for _, need := range needs {
		if !slices.ContainsFunc(allowed, func(p Permission) bool { return p.Covers(need) }) {
			missing, allowed = append(missing, need.String()), append(allowed, need)
		}
	}
	return missing
}

// NeedsContainers returns the first capability in a that only a container can provide, or "". Plain processes can use
// the host's devices and GPUs.
func (a Allowlist) NeedsContainers() Capability {
	for _, p := range a.Permissions() {
		if p.Capability != CapDevices && p.Capability != CapGPUs {
			return p.Capability
		}
	}
	return ""
}
