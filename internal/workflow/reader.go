package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/lib/yamldoc"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// reader checks a YAML tree against a shape.
type reader struct {
	report
	lines []string
	// forgejo is set for a workflow of Forgejo or Gitea. The condition of a step may then read secrets, and some shapes
	// accept more.
	forgejo bool
}

// inDialect returns the shape that applies to the reader's file.
func (r *reader) inDialect(s *shape) *shape {
	if r.forgejo && s.forgejo != nil {
		return s.forgejo
	}
	return s
}

// place is the location of a value in the table of shapes.
type place struct {
	key   string      // the nearest key above the value, for messages
	names *expr.Names // nil if expressions are not allowed
	depth int         // the lists and mappings around the value
}

// maxDepth is GitHub's limit for nested lists and mappings.
const maxDepth = 50

// document returns the root of a file, or nil if the file does not have the shape.
func (r *reader) document(data []byte, s *shape) *node {
	if len(data) <= yamldoc.MaxSize {
		data = textfile.Decode(data)
	}
	required := `"` + strings.Join(s.required, `" and "`) + `"`
	y, _, e := yamldoc.Read(data, map[*yaml.Node]yamldoc.Size{}, required)
	switch {
	case e != nil:
		r.errorf(Pos{e.Line, e.Column}, "%s", e.Message)
		return nil
	case y.Kind != yaml.MappingNode:
		r.errorf(position(y), "the file must be a mapping with %s", required)
		return nil
	}
	r.lines = textfile.Lines(data)
	if root := r.read(y, s, place{}); len(r.errs) == 0 {
		return root
	}
	return nil
}

func resolve(y *yaml.Node) *yaml.Node {
	if y.Kind == yaml.AliasNode {
		return y.Alias
	}
	return y
}

// read returns the node for a value. After an error, the node is incomplete.
func (r *reader) read(y *yaml.Node, s *shape, at place) *node {
	n := &node{pos: position(y)}
	s = r.inDialect(s)
	y, at.names = resolve(y), cmp.Or(s.names, at.names)
	at.depth++
	switch {
	case s.ignored, r.full():
	case at.depth > maxDepth && y.Kind != yaml.ScalarNode:
		r.errorf(n.pos, "values are nested more than %d levels deep", maxDepth)
	case s.label:
		n.data = expr.Str(y.Value)
	case y.Kind == yaml.ScalarNode:
		if v, ok := r.scalar(y); ok {
			n.data = r.convert(y, v, s, at)
		}
	case y.Kind == yaml.SequenceNode && (s.any || s.items != nil):
		values := make([]expr.Value, len(y.Content))
		for i, item := range y.Content {
			n.members = append(n.members, r.read(item, cmp.Or(s.items, anything), at))
			values[i] = n.members[i].data
		}
		n.data = expr.List(values...)
	case y.Kind == yaml.MappingNode && s.any:
		r.readMapping(n, y, mapOf(anything), at)
	case y.Kind == yaml.MappingNode && s.isMapping():
		r.readMapping(n, y, r.inDialect(s.form(y)), at)
	case y.Kind == yaml.SequenceNode:
		r.errorf(n.pos, "%s: expected %s, not a list", at.key, s.expected())
	case y.Style&yaml.FlowStyle != 0 && len(y.Content) > 0 && y.Content[0].Kind == yaml.MappingNode:
		r.errorf(n.pos, "%s: an expression starts with ${{, not {{", at.key)
	default:
		r.errorf(n.pos, "%s: expected %s, not a mapping", at.key, s.expected())
	}
	return n
}

func (r *reader) readMapping(n *node, y *yaml.Node, s *shape, at place) {
	var fields []expr.Field
	lines, computed := map[string]int{}, false // the line of each key, and whether a key is an expression
	for pair := range slices.Chunk(y.Content, 2) {
		key, ok := r.key(resolve(pair[0]), at)
		if !ok || r.full() {
			continue
		}
		identity, memberShape := strings.ToLower(key), s.member(key)
		if s.exactKeys {
			identity = key
		}
		if hasExpression(key) {
			computed = true
			if expr.IsInsert(key) || memberShape == nil {
				memberShape = anything
			}
		}
		if line := lines[identity]; line != 0 {
			r.errorf(position(pair[0]), "the key %.60q is already on line %d; remove one of them", key, line)
			continue
		}
		lines[identity] = pair[0].Line
		if memberShape == nil {
			r.unknownKey(position(pair[0]), key, s, at)
			continue
		}
		member := r.read(pair[1], memberShape, place{fmt.Sprintf("%.60s", key), at.names, at.depth})
		member.key, member.keyPos = key, position(pair[0])
		n.members, fields = append(n.members, member), append(fields, expr.Field{Key: key, Value: member.data})
	}
	for _, key := range s.required {
		if lines[key] == 0 && !computed {
			r.errorf(n.pos, "%s", missingKey(key, at))
		}
	}
	if s.exactKeys {
		n.data = expr.ExactMap(fields...)
	} else {
		n.data = expr.Map(fields...)
	}
}

func missingKey(key string, at place) string {
	switch {
	case key == "run":
		return `the step needs "run" with a script, or "uses" with an action`
	case at.key == "":
		return fmt.Sprintf("the key %q is missing; add it at the top level", key)
	}
	return fmt.Sprintf("%s: the key %q is missing; add it", at.key, key)
}

func (r *reader) key(y *yaml.Node, at place) (key string, ok bool) {
	if y.Kind != yaml.ScalarNode {
		r.errorf(position(y), "a key must be a string; if this is an expression, start it with ${{")
		return "", false
	}
	v, ok := r.scalar(y)
	switch key = v.String(); {
	case !ok:
		return "", false
	case key == "":
		r.errorf(position(y), "the key is empty; give it a name")
		return "", false
	case y.Tag == "!!merge":
		r.errorf(position(y), "workflows have no merge keys (<<); use the alias as a whole value, or repeat its keys")
		return "", false
	case expr.IsInsert(key) && at.names != nil, !hasExpression(key):
		return key, true
	}
	return r.template(y, at)
}

func (r *reader) unknownKey(pos Pos, key string, s *shape, at place) {
	known := slices.Sorted(maps.Keys(s.keys))
	advice := "; valid keys here: " + strings.Join(known, ", ")
	switch similar := pipeline.Suggest(key, known); {
	case s.keys["run"] != nil && (key == "uses" || key == "with"):
		advice = `; a step has either "run", or "uses" and "with"`
	case s.keys["runs-on"] != nil && (key == "uses" || key == "with" || key == "secrets"):
		advice = `; a job has either "steps", or "uses" to call a workflow`
	case similar != "":
		advice = fmt.Sprintf(": did you mean %q?", similar)
	}
	if s.warnOnly && key != "inputs" {
		r.warnf(pos, "%s: the unknown key %.60q has no effect%s", at.key, key, advice)
	} else {
		r.errorf(pos, "unknown key %.60q%s", key, advice)
	}
}

// convert returns a scalar with the type that its shape needs.
func (r *reader) convert(y *yaml.Node, v expr.Value, s *shape, at place) expr.Value {
	switch {
	case s.condition:
		r.condition(y, v.String(), at)
		return expr.Str(v.String())
	case hasExpression(v.String()):
		text, ok := r.template(y, at)
		if v = expr.Str(text); !ok || at.names != nil {
			return v
		}
	}
	if s.any || v.IsNull() && s.isOptional() {
		return v
	}
	typed := v
	if v.Kind() == expr.String && !s.text { // Gitea and Forgejo accept "true" and "10"
		typed = plainScalar(v.String())
	}
	if s.boolean && typed.Kind() == expr.Bool || s.number && typed.Kind() == expr.Number {
		return typed
	}
	r.checkText(position(y), v.String(), s, at)
	return expr.Str(v.String())
}

// isOptional reports whether a key without a value is the same as a missing key.
func (s *shape) isOptional() bool {
	return s.boolean && s.text || (s.isMapping() || s.items != nil) && s.variant == nil && (s.required == nil || s.text)
}

func (r *reader) checkText(pos Pos, text string, s *shape, at place) {
	switch {
	case text == "" && (!s.text || s.nonEmpty || s.choices != nil):
		r.errorf(pos, "%s: the value is empty; expected %s", at.key, s.expected())
	case !s.text:
		r.errorf(pos, "%s: expected %s, not %.60q", at.key, s.expected(), text)
	case s.choices != nil && !slices.Contains(s.choices, text):
		advice := "; expected " + s.expected()
		if similar := pipeline.Suggest(text, s.choices); similar != "" {
			advice = fmt.Sprintf(": did you mean %q?", similar)
		}
		if s.warnOnly {
			r.warnf(pos, "%s: the unknown value %.60q has no effect%s", at.key, text, advice)
		} else {
			r.errorf(pos, "%s: unknown value %.60q%s", at.key, text, advice)
		}
	}
}
