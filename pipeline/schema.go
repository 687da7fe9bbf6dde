package pipeline

import (
	"bytes"
	"encoding/json"
)

// Schema returns the JSON Schema (draft 2020-12) of narwhal.yml, for editors. Read rejects every file that the
// schema rejects, and applies further checks.
func Schema() []byte {
	defs := make(map[string]any, len(sections))
	for _, sec := range sections {
		defs[sec.id] = sec.schema()
	}
	// An editor resolves aliases before it validates, so it sees a list alias as a nested list.
	defs["commands"] = anyOf(text.schema(), map[string]any{"type": "array", "items": commandsRef()})
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	// Encoding cannot fail: the value has only maps, lists, strings and numbers.
	_ = enc.Encode(map[string]any{
		"$schema":     "https://json-schema.org/draft/2020-12/schema",
		"title":       "narwhal.yml",
		"description": "A narwhal pipeline: the jobs to run for a commit.",
		"$ref":        "#/$defs/" + topSection.id,
		"$defs":       defs,
	})
	return b.Bytes()
}

// extensionKeyPattern matches the ignored keys under which files define YAML anchors.
const extensionKeyPattern = "^x-"

func (s *section) schema() map[string]any {
	properties := make(map[string]any, len(s.fields))
	for _, f := range s.fields {
		schema := f.shape.schema()
		schema["description"] = f.doc
		properties[f.key] = schema
	}
	schema := map[string]any{
		"type":                 "object",
		"properties":           properties,
		"patternProperties":    map[string]any{extensionKeyPattern: true},
		"additionalProperties": false,
	}
	if s.rest != nil {
		schema["additionalProperties"] = s.rest.schema()
	}
	if len(s.required) > 0 {
		schema["required"] = s.required
	}
	var groups []any
	for _, keys := range s.exactlyOne {
		var either []any
		for _, k := range keys {
			either = append(either, map[string]any{"required": []string{k}})
		}
		groups = append(groups, map[string]any{"oneOf": either})
	}
	switch {
	case s.unless != "":
		schema["anyOf"] = []any{map[string]any{"required": []string{s.unless}}, map[string]any{"allOf": groups}}
	case groups != nil:
		schema["allOf"] = groups
	}
	return schema
}

// referencePattern matches a string with a ${…} reference, whose value the schema cannot check.
const referencePattern = `\$\{`

func (s *shape) schema() map[string]any {
	var schema map[string]any
	switch s.kind {
	case isText:
		types := []string{"string", "number", "boolean"}
		if s.nullable {
			types = append(types, "null")
		}
		return map[string]any{"type": types}
	case isAny:
		return map[string]any{}
	case isOutputRef:
		return map[string]any{"type": "string", "pattern": `^\s*\$\{needs\.[^}]+\}\s*$`}
	case isNumber:
		schema = anyOf(map[string]any{"type": "integer", "minimum": s.min, "maximum": s.max},
			map[string]any{"type": "string", "pattern": `^[+-]?[0-9]+$|` + referencePattern})
	case isBool:
		schema = anyOf(map[string]any{"type": "boolean"},
			map[string]any{"type": "string", "pattern": "^(true|True|TRUE|false|False|FALSE)$|" + referencePattern})
	case isChoice:
		schema = anyOf(map[string]any{"enum": s.choices}, map[string]any{"type": "string", "pattern": referencePattern})
	case isList:
		schema = map[string]any{"type": "array", "items": s.elem.schema()}
		if s.nonEmpty {
			schema["minItems"] = 1
		}
	case isMap:
		schema = s.mapSchema()
	case isObject:
		schema = map[string]any{"$ref": "#/$defs/" + s.section.id}
	case isCommands:
		schema = anyOf(text.schema(), map[string]any{"type": "array", "items": commandsRef(), "minItems": 1})
	case isEither:
		var all []map[string]any
		for _, alternative := range s.alternatives {
			all = append(all, alternative.schema())
		}
		schema = anyOf(all...)
	}
	if s.nullable {
		return anyOf(schema, map[string]any{"type": "null"})
	}
	return schema
}

func commandsRef() map[string]any { return map[string]any{"$ref": "#/$defs/commands"} }

func anyOf(all ...map[string]any) map[string]any { return map[string]any{"anyOf": all} }

func (s *shape) mapSchema() map[string]any {
	patterns := map[string]any{extensionKeyPattern: true, s.names.pattern: s.elem.schema()}
	if s == envMap { // see isLateName
		patterns[`^([A-Za-wyz_]\w*|x\w+)[.-][\w.-]*$`] = map[string]any{"type": "string", "pattern": `\$\{\{`}
	}
	schema := map[string]any{"type": "object", "patternProperties": patterns, "additionalProperties": false}
	if s.nonEmpty {
		schema["minProperties"] = 1
	}
	return schema
}
