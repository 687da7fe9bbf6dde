package web

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
)

// document is the part of the OpenAPI document that the API page shows.
type document struct {
	Paths      map[string]map[string]*operation `json:"paths"`
	Components struct {
		Schemas map[string]*schema `json:"schemas"`
	} `json:"components"`
}

type operation struct {
	Method, Path string `json:"-"`
	Body         string `json:"-"` // example request body; empty if the operation has none

	ID          string   `json:"operationId"`
	Summary     string   `json:"summary"`
	Description string   `json:"description"`
	Role        string   `json:"x-role"`
	Tags        []string `json:"tags"`
	Parameters  []struct {
		Name        string  `json:"name"`
		In          string  `json:"in"`
		Description string  `json:"description"`
		Required    bool    `json:"required"`
		Schema      *schema `json:"schema"`
	} `json:"parameters"`
	RequestBody *struct {
		Content map[string]struct {
			Schema *schema `json:"schema"`
		} `json:"content"`
	} `json:"requestBody"`
}

// schema is the part of a JSON schema needed to generate an example.
type schema struct {
	Ref        string             `json:"$ref"`
	Type       any                `json:"type"` // a type name or a list of them
	Enum       []any              `json:"enum"`
	Default    any                `json:"default"`
	Examples   []any              `json:"examples"`
	Properties map[string]*schema `json:"properties"`
	Required   []string           `json:"required"`
}

// tagSection groups the operations with the same tag.
type tagSection struct {
	Name       string
	Operations []*operation
}

// apiExplorer serves the API page, which has a form for each operation. The forms call the API as the signed-in
// user.
func (p *Pages) apiExplorer(w http.ResponseWriter, r *http.Request) {
	var doc document
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/openapi.json"}, &doc); err != nil {
		p.fail(w, r, err)
		return
	}
	p.page(w, r, "api", "API", doc.sections())
}

func (d *document) sections() []tagSection {
	byTag := make(map[string][]*operation)
	for path, methods := range d.Paths {
		for method, op := range methods {
			op.Method, op.Path, op.Body = strings.ToUpper(method), path, d.exampleBody(op)
			tag := "other"
			if len(op.Tags) > 0 {
				tag = op.Tags[0]
			}
			byTag[tag] = append(byTag[tag], op)
		}
	}
	var out []tagSection
	for tag, ops := range byTag {
		slices.SortFunc(ops, func(a, b *operation) int {
			return cmp.Or(strings.Compare(a.Path, b.Path), strings.Compare(a.Method, b.Method))
		})
		out = append(out, tagSection{tag, ops})
	}
	slices.SortFunc(out, func(a, b tagSection) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// exampleBody returns an example JSON request body for an operation.
func (d *document) exampleBody(op *operation) string {
	if op.RequestBody == nil {
		return ""
	}
	content, ok := op.RequestBody.Content["application/json"]
	if !ok {
		return ""
	}
	text, err := json.MarshalIndent(d.example(content.Schema, 0), "", "  ")
	if err != nil {
		return "{}"
	}
	return string(text)
}

// maxExampleDepth limits the nesting of examples, because schemas can be recursive.
const maxExampleDepth = 4

func (d *document) example(s *schema, depth int) any {
	if s == nil || depth > maxExampleDepth {
		return nil
	}
	if name, ok := strings.CutPrefix(s.Ref, "#/components/schemas/"); ok {
		return d.example(d.Components.Schemas[name], depth+1)
	}
	switch {
	case len(s.Examples) > 0:
		return s.Examples[0]
	case s.Default != nil:
		return s.Default
	case len(s.Enum) > 0:
		return s.Enum[0]
	case s.Properties != nil:
		out := make(map[string]any)
		for name, property := range s.Properties {
			if slices.Contains(s.Required, name) && !strings.HasPrefix(name, "$") {
				out[name] = d.example(property, depth+1)
			}
		}
		return out
	}
	switch s.Type {
	case "integer", "number":
		return 0
	case "boolean":
		return false
	case "object":
		return map[string]any{}
	case "string":
		return ""
	}
	return []any{}
}
