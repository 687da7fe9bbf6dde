package pipeline

import (
	"fmt"
	"net/url"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	// environmentVariable holds the name of the job's environment in every step.
	environmentVariable = "NARWHAL_ENVIRONMENT"
	maxEnvironmentURL   = 1024
)

var environmentName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// CheckEnvironmentName returns an error if name is not valid for a deployment environment.
func CheckEnvironmentName(name string) error {
	if !environmentName.MatchString(name) {
		return fmt.Errorf(`invalid name %s: use up to 63 letters, digits, "_", "." and "-", and start with a letter or digit`,
			quote(name))
	}
	return nil
}

// environment reads a job's "environment": a name, or a map with a name and a URL.
func (r *reader) environment(job *Job, n *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		r.environmentName(job, n, "environment")
		return
	}
	if !hasEntry(r.merged(n, "environment"), "name") { // Woodpecker and Compose use this key for variables
		r.errorf(n, `environment: missing required key "name"; to set variables, use "env"`)
		return
	}
	all, _ := r.fields(n, "environment", environmentSection)
	for _, e := range all {
		switch e.key {
		case "name":
			r.environmentName(job, e.value, "environment.name")
		case "url":
			r.environmentURL(job, e.value)
		}
	}
}

func (r *reader) environmentName(job *Job, n *yaml.Node, keyPath string) {
	name, ok := r.line(n, keyPath, maxNameLen)
	if !ok {
		return
	}
	if err := CheckEnvironmentName(name); err != nil {
		r.errorf(n, "%s: %v", keyPath, err)
		return
	}
	job.Environment = name
}

func (r *reader) environmentURL(job *Job, n *yaml.Node) {
	text, ok := r.line(n, "environment.url", maxEnvironmentURL)
	if !ok {
		return
	}
	if !IsEnvironmentURL(text) {
		r.errorf(n, "environment.url: %s is not an http or https URL", quote(text))
		return
	}
	job.EnvironmentURL = text
}

// IsEnvironmentURL reports whether text can be the URL of a deployment.
func IsEnvironmentURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && len(text) <= maxEnvironmentURL && u.Host != "" && (u.Scheme == "https" || u.Scheme == "http")
}
