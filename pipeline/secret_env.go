package pipeline

// This file reads {from_secret: NAME}, and lists the secrets that a job uses.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const fromSecretKey = "from_secret"

var fromSecretSection = &section{
	id: "from_secret", where: `in a value of "env" or "settings"`, required: []string{fromSecretKey},
	fields: []field{{fromSecretKey, text, "Name of the secret that provides the value."}},
}

// fromSecret returns the NAME in {from_secret: NAME}, or nil if n is not such a map.
func (r *reader) fromSecret(n *yaml.Node, keyPath string) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		return nil
	}
	all := r.merged(n, keyPath)
	i := slices.IndexFunc(all, func(e entry) bool { return e.key == fromSecretKey })
	if i < 0 {
		return nil
	}
	members, _ := r.entries(n, keyPath)
	for _, e := range members {
		if e.key != fromSecretKey {
			r.errorf(e.at, `%s: unknown key %s; a map with "from_secret" has no other keys`, keyPath, quote(e.key))
		}
	}
	return all[i].value
}

// secretName reads the NAME in {from_secret: NAME}.
func (r *reader) secretName(n *yaml.Node, keyPath string) (string, bool) {
	keyPath += "." + fromSecretKey
	name, ok := r.line(n, keyPath, maxNameLen)
	if ok && !isEnvName(name) {
		r.errorf(n, "%s: invalid name %s; use letters, digits and _, and do not start with a digit", keyPath, quote(name))
		return "", false
	}
	return name, ok
}

// secretEnv returns the variables that come from secrets, in the layers of sc that are inside outer. It omits those
// that an inner layer overrides. outer may be nil.
func (r *reader) secretEnv(sc *scope, outer *layer) (env map[string]string) {
	for l := sc.env; l != outer; l = l.parent {
		layerScope := *sc
		layerScope.env = l
		for _, v := range l.order {
			if innermost, _ := sc.env.find(v.name, nil); v.secret == nil || innermost != v {
				continue
			}
			r.withScope(&layerScope, func() {
				if name, ok := r.secretName(v.secret, "env."+v.name); ok {
					setEntry(&env, v.name, name)
				}
			})
		}
	}
	return env
}

// secretReferenceError is the error for a ${…} reference to a variable that comes from a secret.
func secretReferenceError(ref string) error {
	return fmt.Errorf("${%s} comes from a secret, which is not known until the job runs; "+
		"use $%[1]s in a command, or {from_secret: NAME} as the whole value", short(ref))
}

// formatEnv formats variables as A="1" B=(secret NAME).
func formatEnv(env, secretEnv map[string]string) string {
	text := assignments(env)
	for _, name := range slices.Sorted(maps.Keys(secretEnv)) {
		text += fmt.Sprintf(" %s=(secret %s)", name, secretEnv[name])
	}
	return strings.TrimPrefix(text, " ")
}

// SecretNames returns the sorted, distinct names of the secrets that the job, its services and its steps use. Those
// that only expressions read are in Runtime.Secrets too, and may be missing.
func (j *Job) SecretNames() []string {
	names := j.SharedSecretNames()
	for i := range j.Steps {
		names = append(names, j.Steps[i].SecretNames()...)
	}
	names = append(names, valueOf(j.Runtime).Secrets...)
	return sortedSet(names)
}

// SharedSecretNames returns the sorted, distinct names of the secrets that the job uses outside its steps: those for
// all steps, and those of its services.
func (j *Job) SharedSecretNames() []string {
	names := slices.AppendSeq(slices.Clone(j.Secrets), maps.Values(j.SecretEnv))
	for i := range j.Services {
		names = slices.AppendSeq(names, maps.Values(j.Services[i].SecretEnv))
	}
	return sortedSet(names)
}

// SecretNames returns the sorted, distinct names of the secrets that the step itself names.
func (s *Step) SecretNames() []string {
	names := slices.AppendSeq(slices.Clone(s.Secrets), maps.Values(s.SecretEnv))
	if s.Build != nil {
		names = slices.AppendSeq(names, maps.Values(s.Build.Secrets))
	}
	if s.Plugin != nil {
		names = slices.AppendSeq(names, maps.Values(s.Plugin.SecretSettings))
		for _, template := range s.Plugin.SecretJSON {
			names = append(names, template.Secrets()...)
		}
	}
	return sortedSet(names)
}

// WithoutSecret returns a copy of the step without the variables and build secrets that need the secret.
func (s Step) WithoutSecret(name string) Step {
	without := func(m map[string]string) map[string]string {
		m = maps.Clone(m)
		maps.DeleteFunc(m, func(_, secret string) bool { return secret == name })
		return m
	}
	s.Secrets = slices.DeleteFunc(slices.Clone(s.Secrets), func(secret string) bool { return secret == name })
	s.SecretEnv = without(s.SecretEnv)
	if s.Build != nil {
		s.Build = new(*s.Build)
		s.Build.Secrets = without(s.Build.Secrets)
	}
	if p := s.Plugin; p != nil {
		s.Plugin = &Plugin{Settings: p.Settings, SecretSettings: without(p.SecretSettings), SecretJSON: maps.Clone(p.SecretJSON)}
		maps.DeleteFunc(s.Plugin.SecretJSON, func(_ string, t JSONTemplate) bool { return slices.Contains(t.Secrets(), name) })
	}
	return s
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
