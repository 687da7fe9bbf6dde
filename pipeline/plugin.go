package pipeline

// This file reads the "settings" of a plugin step. Their encoding is that of Woodpecker and Drone.

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	pluginPrefix = "PLUGIN_"
	maxSettings  = 200
)

// settingNames are the valid keys of "settings".
var settingNames = keyNames{"a0_", "a0_.-", "^([A-Za-wyz0-9_]|x([A-Za-z0-9_.]|$))[A-Za-z0-9_.-]*$"}

// checkPluginStep reports the keys that a step with "settings" lacks or must not have.
func (r *reader) checkPluginStep(step *Step, n *yaml.Node, all []entry) {
	step.Shell = ShellSh // the job's default does not apply
	if !hasEntry(all, "image") {
		r.errorf(n, `step %s: "settings" requires "image", the image of the plugin`, quote(step.Name))
	}
	for _, e := range all {
		switch e.key {
		case "command", "commands", "dependencies", "shell":
			r.errorf(e.at, `step %s: a step with "settings" runs the entrypoint of its image, so it cannot have %q; `+
				`remove one of them`, quote(step.Name), e.key)
		}
	}
}

// plugin reads "settings". A setting without a value is omitted.
func (r *reader) plugin(n *yaml.Node) *Plugin {
	p := &Plugin{}
	if isNull(n) {
		return p
	}
	if _, ok := r.entries(n, "settings"); !ok {
		return p
	}
	all := r.merged(n, "settings") // includes the keys that start with "x-"
	if len(all) > maxSettings {
		r.errorf(all[maxSettings].at, "settings: too many entries; the limit is %d", maxSettings)
		return p
	}
	keys := make(map[string]string, len(all)) // by variable name
	for _, e := range all {
		name := variableOf(pluginPrefix, e.key)
		switch other, duplicate := keys[name]; {
		case !settingNames.valid(e.key, maxNameLen):
			r.errorf(e.at, "settings: invalid name %s; use up to %d letters, digits and _ . -", quote(e.key), maxNameLen)
		case duplicate:
			r.errorf(e.at, "settings: %s and %s both set %s; remove one of them", quote(other), quote(e.key), name)
		case !isNull(e.value):
			keys[name] = e.key
			r.pluginSetting(p, name, e.value, "settings."+e.key)
		}
	}
	return p
}

// pluginSetting reads the value of the variable name. A list of scalars is joined with commas. Any other list, and a
// map, is encoded as JSON.
func (r *reader) pluginSetting(p *Plugin, name string, n *yaml.Node, keyPath string) {
	if at := r.fromSecret(n, keyPath); at != nil {
		if secret, ok := r.secretName(at, keyPath); ok {
			setEntry(&p.SecretSettings, name, secret)
		}
		return
	}
	enc := settingEncoder{r: r, keyPath: keyPath}
	isCollection := func(item *yaml.Node) bool { return resolve(item).Kind != yaml.ScalarNode }
	switch {
	case n.Kind == yaml.ScalarNode:
		enc.write(enc.scalar(n))
	case n.Kind == yaml.SequenceNode && !slices.ContainsFunc(n.Content, isCollection):
		enc.each(n, func(item *yaml.Node) { enc.write(enc.scalar(item)) })
	default:
		enc.json(n)
	}
	switch {
	case enc.size > maxEnvValue:
		r.errorf(n, "%s: the value is longer than %d bytes", keyPath, maxEnvValue)
	case enc.parts != nil:
		setEntry(&p.SecretJSON, name, append(enc.parts, JSONPart{Text: enc.text.String()}))
	default:
		setEntry(&p.Settings, name, enc.text.String())
	}
}

// setEntry sets a key of a map, and creates the map if it is nil.
func setEntry[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	(*m)[key] = value
}

// settingEncoder builds the value of one setting.
type settingEncoder struct {
	r       *reader
	keyPath string
	parts   JSONTemplate    // up to the last secret
	text    strings.Builder // after the last secret
	size    int
}

func (e *settingEncoder) write(s string) {
	e.size += len(s)
	e.text.WriteString(s)
}

// scalar returns the text of a scalar, with references expanded. Numbers keep their spelling, so 1.10 stays 1.10.
func (e *settingEncoder) scalar(n *yaml.Node) string {
	if isNull(n) {
		return ""
	}
	s, ok := e.r.rawScalar(n, e.keyPath, "a string")
	if !ok {
		return ""
	}
	if n.Tag == "!!bool" {
		return lowerBoolean(s)
	}
	s, _ = e.r.expand(n, e.keyPath, s)
	return s
}

// each calls encode for the items of a list, and writes commas between them.
func (e *settingEncoder) each(n *yaml.Node, encode func(*yaml.Node)) {
	items, _ := e.r.items(n, e.keyPath)
	for i, item := range items {
		if i > 0 {
			e.write(",")
		}
		encode(item)
	}
}

func (e *settingEncoder) json(n *yaml.Node) {
	switch at := e.r.fromSecret(n, e.keyPath); {
	case at != nil:
		secret, _ := e.r.secretName(at, e.keyPath)
		e.parts = append(e.parts, JSONPart{Text: e.text.String(), Secret: secret})
		e.text.Reset()
	case n.Kind == yaml.SequenceNode:
		e.write("[")
		e.each(n, e.json)
		e.write("]")
	case n.Kind == yaml.MappingNode:
		e.jsonObject(n)
	default:
		e.write(jsonScalar(n, e.scalar(n)))
	}
}

func (e *settingEncoder) jsonObject(n *yaml.Node) {
	if !e.r.checkTag(n, e.keyPath) {
		return
	}
	all := e.r.merged(n, e.keyPath)
	slices.SortFunc(all, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	e.write("{")
	for i, member := range all {
		if i > 0 {
			e.write(",")
		}
		e.write(jsonString(member.key) + ":")
		e.json(member.value)
	}
	e.write("}")
}

// jsonScalar encodes a scalar with its YAML type. A number that JSON cannot represent becomes a string.
func jsonScalar(n *yaml.Node, text string) string {
	var number float64
	switch {
	case isNull(n):
		return "null"
	case n.Tag == "!!bool" && (text == "true" || text == "false"):
		return text
	case n.Tag != "!!int" && n.Tag != "!!float", n.Decode(&number) != nil, math.IsInf(number, 0), math.IsNaN(number):
		return jsonString(text)
	case json.Valid([]byte(text)):
		return text
	}
	encoded, _ := json.Marshal(number) // cannot fail: the number is finite
	return string(encoded)
}

// jsonString encodes s without escaping HTML characters.
func jsonString(s string) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(s) // cannot fail for a string
	return strings.TrimSuffix(b.String(), "\n")
}

// String lists the plugin's variables, with the names of secrets in place of their values.
func (p *Plugin) String() string {
	if p == nil {
		return ""
	}
	var values map[string]string
	for name, template := range p.SecretJSON {
		var b strings.Builder
		for _, part := range template {
			b.WriteString(part.Text)
			if part.Secret != "" {
				b.WriteString("(secret " + part.Secret + ")")
			}
		}
		setEntry(&values, name, b.String())
	}
	return cmp.Or(formatEnv(overlay(p.Settings, values), p.SecretSettings), "no settings")
}
