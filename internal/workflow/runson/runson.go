// Package runson maps the labels of a job's runs-on to an image, resources and node labels. It defines the syntax of
// the setting runs-on, and the labels that work without it.
//
// Invariant: a job for Windows or macOS runs on Linux only if a rule names that system.
//
// Start reading at Rules.Resolve.
package runson

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
)

const (
	defaultLabel   = "ubuntu-latest" // provides the image if no label of a job does
	imagePrefix    = "ghcr.io/catthehacker/ubuntu:act-"
	defaultRelease = "24.04"
)

// releases lists those that have a default image.
var releases = []string{"20.04", "22.04", defaultRelease}

var ubuntuRelease = lazyregexp.New(`^ubuntu-(\d\d\.\d\d)(-|$)`)

// RunnerUser is the user of the steps on GitHub's machines.
const RunnerUser = "runner"

// Machine describes where a job runs. A zero field means the default.
type Machine struct {
	Image             string
	CPU, Memory, Disk int64 // in the units of pipeline.Resources
	Labels            map[string]string
	// User is RunnerUser or "root".
	User string
	// Skip is the label for which a rule skips the job.
	Skip string
	// Foreign is the label for which the job needs another operating system.
	Foreign string
}

// Resolve returns the machine for a job's labels. For each label, the first rule that matches overrides the label's
// default. If amd64 is set, the labels of GitHub's x64 runners select that architecture. unknown lists the labels that
// have neither a rule nor a default: a node must have each of them with the value "true".
func (rules Rules) Resolve(labels []string, amd64 bool) (m Machine, unknown []string) {
	var defaults Machine
	for _, label := range labels {
		label = strings.ToLower(label)
		r, pattern := rules.find(labelSubject, label)
		if r.verb == Skip {
			return Machine{Skip: label}, nil
		}
		if workflow.ForeignRunner(label) != "" && workflow.ForeignRunner(strings.ReplaceAll(pattern, "*", "-")) == "" {
			m.Foreign = cmp.Or(m.Foreign, label)
		}
		builtIn, known := defaultOf(label, amd64)
		if !known && pattern == "" {
			builtIn.Labels, unknown = map[string]string{label: "true"}, append(unknown, label)
		}
		m, defaults = m.or(r.machine), defaults.or(builtIn)
	}
	if m = m.or(defaults); m.Image == "" {
		r, _ := rules.find(labelSubject, defaultLabel)
		m.Image = cmp.Or(r.machine.Image, imagePrefix+defaultRelease)
	}
	maps.DeleteFunc(m.Labels, func(_, value string) bool { return value == "" })
	return m, unknown
}

// MissingRelease returns the Ubuntu release that one of the labels names, if a job with them gets the default image of
// another release. It otherwise returns "".
func (rules Rules) MissingRelease(labels []string) string {
	var missing string
	for _, label := range labels {
		label = strings.ToLower(label)
		if r, _ := rules.find(labelSubject, label); r.machine.Image != "" {
			return ""
		}
		if match := ubuntuRelease.FindStringSubmatch(label); match != nil && !slices.Contains(releases, match[1]) {
			missing = match[1]
		}
	}
	return missing
}

// DefaultImageOS returns a name such as "ubuntu24" for one of the default images, and "" for any other.
func DefaultImageOS(image string) string {
	release, ok := strings.CutPrefix(image, imagePrefix)
	if !ok {
		return ""
	}

	major, _, _ := strings.Cut(release, ".")
	return "ubuntu" + major
}

// find returns the first rule for one of the names, and the pattern that matches. That is empty if there is none.
func (rules Rules) find(subject string, names ...string) (rule, string) {
	for _, r := range rules {
		for _, pattern := range r.patterns {
			if r.subject == subject && matchesAny(pattern, names) {
				return r, pattern
			}
		}
	}
	return rule{}, ""
}

// or fills the unset fields of m from other.
func (m Machine) or(other Machine) Machine {
	labels := maps.Clone(other.Labels)
	if labels == nil {
		labels = m.Labels
	}
	maps.Copy(labels, m.Labels)
	return Machine{
		Image: cmp.Or(m.Image, other.Image), User: cmp.Or(m.User, other.User), Labels: labels, Foreign: m.Foreign,
		CPU: cmp.Or(m.CPU, other.CPU), Memory: cmp.Or(m.Memory, other.Memory), Disk: cmp.Or(m.Disk, other.Disk),
	}
}

// defaultOf returns the meaning of a label that GitHub or Forgejo defines.
func defaultOf(label string, amd64 bool) (m Machine, known bool) {
	arch := func(name string) map[string]string { return map[string]string{"arch": name} }
	switch label {
	case "self-hosted", "linux", "docker":
		return m, true
	case "x64":
		return Machine{Labels: arch("amd64")}, true
	case "arm64", "arm":
		return Machine{Labels: arch(label)}, true
	}
	parts := strings.Split(label, "-")
	if parts[0] != "ubuntu" || len(parts) < 2 {
		return m, false
	}
	if slices.Contains(releases, parts[1]) {
		m.Image = imagePrefix + parts[1]
	}
	if slices.Contains(parts, "arm") || slices.Contains(parts, "arm64") {
		m.Labels = arch("arm64")
	} else if amd64 {
		m.Labels = arch("amd64")
	}
	return m, true
}
