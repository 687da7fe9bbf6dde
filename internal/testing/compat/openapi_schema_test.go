package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// schema is the subset of JSON Schema 2020-12 that narwhal's API uses.
type schema struct {
	Ref                  string `json:"$ref"`
	Type                 typeList
	Format, Pattern      string
	Default              jsonValue
	Enum                 []jsonValue
	Required             []string
	Properties           map[string]*schema
	Items                *schema
	AdditionalProperties *schema
	NoPointer            bool `json:"x-go-type-skip-optional-pointer"` // in generated Go clients

	Minimum, MinLength, MinItems                *float64
	Maximum, MaxLength, MaxItems, MaxProperties *float64

	never       bool     // the schema "false", which matches no value
	unsupported []string // keywords that are neither compared nor annotations
}

var knownKeywords = strings.Fields(`$ref type format pattern default enum required properties items additionalProperties
	minimum minLength minItems maximum maxLength maxItems maxProperties title description examples deprecated
	contentMediaType x-go-type-skip-optional-pointer`)

func (s *schema) UnmarshalJSON(data []byte) error {
	if text := string(data); text == "true" || text == "false" {
		s.never = text == "false"
		return nil
	}
	var keywords map[string]json.RawMessage
	if err := json.Unmarshal(data, &keywords); err != nil {
		return err
	}
	s.unsupported = missing(slices.Collect(maps.Keys(keywords)), knownKeywords)
	type fields schema // without this method
	return json.Unmarshal(data, (*fields)(s))
}

// typeList is the "type" keyword: one name or, since OpenAPI 3.1, a list. An empty list allows all types.
type typeList []string

func (l *typeList) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		data = fmt.Appendf(nil, "[%s]", data)
	}
	return json.Unmarshal(data, (*[]string)(l))
}

func (l typeList) includes(other typeList) bool {
	return len(l) == 0 || len(other) > 0 && len(missing(other, l)) == 0
}

// jsonValue is a value in its JSON encoding.
type jsonValue string

func (v *jsonValue) UnmarshalJSON(data []byte) error {
	*v = jsonValue(data)
	return nil
}

// direction determines which changes are safe: a request may allow more values, a response fewer.
type direction int

const (
	request direction = iota
	response
)

type schemaPair struct {
	old, updated *schema
	dir          direction
}

func (doc *document) resolve(s *schema) *schema {
	if s != nil && s.Ref != "" {
		s = doc.Components.Schemas[path.Base(s.Ref)]
	}
	return cmp.Or(s, &schema{})
}

func (d *documentDiff) schema(where string, dir direction, old, updated *schema) {
	if old == nil && updated == nil {
		return
	}
	if old != nil && old.Ref != "" {
		where = path.Base(old.Ref) // report a shared schema once, not for every route
	}
	old, updated = d.old.resolve(old), d.updated.resolve(updated)
	pair := schemaPair{old, updated, dir}
	if d.visited[pair] || old.never {
		return
	}
	d.visited[pair] = true

	for _, keyword := range slices.Concat(old.unsupported, updated.unsupported) {
		d.add(where, "cannot compare keyword "+keyword+"; add it to the schema type of this test")
	}
	if dir == request && !updated.Type.includes(old.Type) || dir == response && !old.Type.includes(updated.Type) {
		d.add(where, fmt.Sprintf("type changed from %v to %v", old.Type, updated.Type))
		return
	}
	if old.Format != "" && old.Format != updated.Format {
		d.add(where, fmt.Sprintf("format changed from %q to %q", old.Format, updated.Format))
	}
	if old.NoPointer && !updated.NoPointer {
		d.add(where, "became a pointer in generated Go clients")
	}
	if len(updated.Enum) > 0 {
		for _, value := range missing(old.Enum, updated.Enum) {
			d.add(where, fmt.Sprintf("enum value %s removed", value))
		}
	}
	if dir == request {
		d.constraints(where, old, updated)
	}
	d.fields(where, dir, old, updated)
	d.schema(where+"[]", dir, old.Items, updated.Items)
	d.schema(where+".*", dir, old.AdditionalProperties, updated.AdditionalProperties)
}

func (d *documentDiff) fields(where string, dir direction, old, updated *schema) {
	for name, before := range old.Properties {
		after := updated.Properties[name]
		switch {
		case after == nil:
			d.add(where+"."+name, "field removed")
			continue
		case dir == response && slices.Contains(old.Required, name) && !slices.Contains(updated.Required, name):
			d.add(where+"."+name, "now optional in responses")
		}
		d.schema(where+"."+name, dir, before, after)
	}
	if dir == request {
		for _, name := range missing(updated.Required, old.Required) {
			d.add(where+"."+name, "now required in requests")
		}
	}
}

// constraints reports changes that reject or reinterpret a request that was valid.
func (d *documentDiff) constraints(where string, old, updated *schema) {
	raised := func(before, after *float64) bool { return after != nil && (before == nil || *after > *before) }
	lowered := func(before, after *float64) bool { return after != nil && (before == nil || *after < *before) }
	for change, found := range map[string]bool{
		"minimum is stricter":       raised(old.Minimum, updated.Minimum),
		"minLength is stricter":     raised(old.MinLength, updated.MinLength),
		"minItems is stricter":      raised(old.MinItems, updated.MinItems),
		"maximum is stricter":       lowered(old.Maximum, updated.Maximum),
		"maxLength is stricter":     lowered(old.MaxLength, updated.MaxLength),
		"maxItems is stricter":      lowered(old.MaxItems, updated.MaxItems),
		"maxProperties is stricter": lowered(old.MaxProperties, updated.MaxProperties),
		"pattern changed":           updated.Pattern != "" && updated.Pattern != old.Pattern,
		"format added":              updated.Format != "" && old.Format == "",
		"enum added":                len(updated.Enum) > 0 && len(old.Enum) == 0,
		"default changed":           old.Default != "" && updated.Default != old.Default,
		"no longer allowed":         updated.never,
	} {
		if found {
			d.add(where, change)
		}
	}
}
