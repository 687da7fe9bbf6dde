package pipeline

import (
	"maps"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/workflow/dockerflags"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// services reads the "services" list.
func (r *reader) services(n *yaml.Node) []Service {
	items, _ := r.items(n, "services")
	if len(items) > maxServices {
		r.errorf(items[maxServices], "services: too many entries; the limit is %d", maxServices)
		return nil
	}
	var all []Service
	names := make(map[string]bool)
	for _, item := range items {
		s, at := r.service(item)
		if s.Name != "" && names[s.Name] {
			r.errorf(at, "services: duplicate name %s", quote(s.Name))
		}
		names[s.Name] = true
		all = append(all, s)
	}
	return all
}

func (r *reader) service(n *yaml.Node) (s Service, at *yaml.Node) {
	all, ok := r.fields(n, "service", serviceSection)
	if !ok {
		return s, n
	}
	r.requireKeys(n, "service", all, serviceSection)
	at = n
	// A service receives only its own env, but the values can refer to the job's variables.
	vs := r.variables(all)
	for _, v := range vs {
		v.late = false // a service starts before the supervisor, so expanding an expression reports it
	}
	serviceScope := r.scope.withEnv(vs)
	if len(vs) > 0 {
		s.Env = make(map[string]string)
		r.resolveLayer(serviceScope, serviceScope.env, s.Env)
		s.SecretEnv = r.secretEnv(serviceScope, r.scope.env)
	}
	r.withScope(serviceScope, func() {
		r.serviceContainer(&s, all)
		for _, e := range all {
			switch e.key {
			case "name":
				at = e.value
				if name, ok := r.line(e.value, "services.name", maxNameLen); ok && !isHost(name) {
					r.errorf(e.value, "services: invalid name %s; use a host name of lower-case letters, digits and -", quote(name))
				} else {
					s.Name = name
				}
			case "image":
				s.Image, _ = r.image(e.value)
			case "command":
				s.Command = r.arguments(&s, e, "services.command")
			case "ready":
				s.Ready = r.ready(&s, e.value)
			}
		}
		if e, ok := findEntry(all, "ports"); ok {
			r.publishPorts(s.Name, e.value)
		}
	})
	return s, at
}

// publishPorts reads the "ports" of a service. The supervisor forwards them from localhost.
func (r *reader) publishPorts(service string, n *yaml.Node) {
	const keyPath = "services.ports"
	x := r.scope.expressions
	if x == nil { // a default at the top level, which each job reads again
		x = &expressionScope{}
	} else {
		r.checkSupport(n, keyPath)
	}
	for _, item := range r.oneOrMore(n, keyPath, maxNameLen, maxPaths) {
		ports, err := dockerflags.ParsePorts(item.text)
		for i := 0; err == nil && i < len(ports); i++ {
			port := jobspec.Port{Service: service, Port: ports[i].Container, Local: ports[i].Host, UDP: ports[i].UDP}
			x.ports, err = jobspec.AddPort(x.ports, port)
		}
		if err != nil {
			r.errorf(item.at, "%s: %v", keyPath, err)
		}
	}
}

// argumentList expands the arguments of a program. It warns about shell syntax, unless they pass a script to a shell.
func (r *reader) argumentList(items []*yaml.Node, keyPath string) (all []string) {
	script := hasScript(items)
	for _, item := range items {
		arg, ok := r.rawScalar(item, keyPath, "a string")
		if !ok {
			continue
		}
		if !script {
			r.warnUnexpanded(r.scope, nil, item, keyPath)
		}
		if arg, ok := r.expand(item, keyPath, arg); ok {
			all = append(all, arg)
		}
	}
	return all
}

// arguments reads a service's command. A list is used as the arguments; a string is run by sh. As in a step, a
// string receives inputs and matrix values through environment variables.
func (r *reader) arguments(s *Service, e entry, keyPath string) []string {
	if e.value.Kind == yaml.SequenceNode {
		items, _ := r.items(e.value, keyPath)
		if len(items) == 0 {
			r.errorf(e.value, "%s: must not be empty", keyPath)
		}
		return r.argumentList(items, keyPath)
	}
	line, ok := r.shellText(e.value, keyPath, "a string or a list of strings")
	if !ok {
		return nil
	}
	r.checkScriptSize(e.value, keyPath, len(line))
	if strings.Contains(line, "${"+matrixPrefix) || strings.Contains(line, "${"+inputPrefix) {
		env := make(map[string]string)
		for name, v := range r.scope.matrix {
			env[variableOf(matrixPrefix, name)] = v
		}
		for name, v := range r.scope.inputs {
			r.budget -= len(v)
			env[variableOf(inputPrefix, name)] = v
		}
		maps.Copy(env, s.Env)
		s.Env = env
	}
	s.Env = overlay(r.scope.outputs.env(line), s.Env)
	return []string{"sh", "-c", line}
}

func (r *reader) ready(s *Service, n *yaml.Node) *Ready {
	ready := &Ready{Timeout: defaultReady}
	all, ok := r.fields(n, "ready", readySection)
	if ok && hasEntry(all, "port") == hasEntry(all, "command") {
		r.errorf(n, `ready: set exactly one of "port" and "command"`)
	}
	for _, e := range all {
		switch e.key {
		case "port":
			r.number(&ready.Port, e.value, "ready.port", 1, 65535)
		case "command":
			ready.Command = r.arguments(s, e, "ready.command")
		case "timeout":
			setParsed(r, &ready.Timeout, e, "ready.timeout", "a duration", durationUpTo(maxReady))
		}
	}
	return ready
}
