package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// document is the part of an OpenAPI 3.1 document that clients depend on.
type document struct {
	Paths      map[string]map[string]*operation // by path and method
	Security   []map[string][]string
	Components struct{ Schemas map[string]*schema }
}

type operation struct {
	OperationID string
	Security    []map[string][]string
	Parameters  []parameter
	RequestBody body
	Responses   map[string]body // by status code
}

type parameter struct {
	Name, In          string
	Required, Explode bool
	Schema            *schema
}

type body struct {
	Required bool
	Content  map[string]struct{ Schema *schema } // by media type
	Headers  map[string]struct{ Schema *schema }
}

func TestOpenAPI(t *testing.T) { forEachRelease(t, guardOpenAPI) }

func guardOpenAPI(t *testing.T, released *version) {
	old, updated := parseDocument(t, released), parseDocument(t, current)
	operations := 0
	for _, methods := range old.Paths {
		operations += len(methods)
	}
	released.requireCount(t, "operations", operations)
	released.requireCount(t, "schemas", len(old.Components.Schemas))

	breaks := slices.DeleteFunc(compareDocuments(old, updated), func(b string) bool { return slices.Contains(correctedTypes, b) })
	released.reportBreaks(t, breaks,
		"Keep old routes, fields and values, and make new inputs optional. If a Go type is renamed, pin its schema name.")
}

// correctedTypes lists the fields that releases sent as strings, although their documents named another type.
var correctedTypes = []string{
	"AuditLog.next: type changed from [integer] to [string]",
	"Repo.id: type changed from [integer] to [string]",
}

func parseDocument(t *testing.T, v *version) *document {
	t.Helper()
	var doc document
	must(t, json.Unmarshal(get(t, v.sample).openAPI, &doc))
	return &doc
}

// documentDiff collects the changes between two documents that can break a client of the old one.
type documentDiff struct {
	old, updated *document
	visited      map[schemaPair]bool
	breaks       []string
}

func compareDocuments(old, updated *document) []string {
	d := &documentDiff{old: old, updated: updated, visited: map[schemaPair]bool{}}
	for name := range old.Components.Schemas {
		if updated.Components.Schemas[name] == nil {
			d.add(name, "schema removed") // generated clients use the name for a type
		}
	}
	for path, methods := range old.Paths {
		for method, before := range methods {
			where := strings.ToUpper(method) + " " + path
			if after := updated.Paths[path][method]; after != nil {
				d.operation(where, before, after)
			} else {
				d.add(where, "route removed")
			}
		}
	}
	return d.breaks
}

func (d *documentDiff) add(where, change string) { d.breaks = append(d.breaks, where+": "+change) }

func (d *documentDiff) operation(where string, old, updated *operation) {
	if old.OperationID != updated.OperationID {
		d.add(where, fmt.Sprintf("operation ID changed from %s to %s", old.OperationID, updated.OperationID))
	}
	for _, scheme := range missing(d.old.authentication(old), d.updated.authentication(updated)) {
		d.add(where, fmt.Sprintf("authentication %q no longer accepted", scheme))
	}
	d.parameters(where, old.Parameters, updated.Parameters)
	if updated.RequestBody.Required && !old.RequestBody.Required {
		d.add(where, "request body is now required")
	}
	d.body(where+" request", request, old.RequestBody, updated.RequestBody)
	for status, before := range old.Responses {
		if after, ok := updated.Responses[status]; ok {
			d.body(where+" response "+status, response, before, after)
		} else {
			d.add(where, "response "+status+" removed")
		}
	}
}

// authentication lists the alternative security requirements of an operation. "" is anonymous access.
func (doc *document) authentication(op *operation) (alternatives []string) {
	requirements := op.Security
	if requirements == nil {
		requirements = doc.Security
	}
	for _, schemes := range requirements {
		alternatives = append(alternatives, strings.Join(slices.Sorted(maps.Keys(schemes)), "+"))
	}
	return alternatives
}

func (d *documentDiff) parameters(where string, old, updated []parameter) {
	byLocation := func(list []parameter) map[string]parameter {
		m := map[string]parameter{}
		for _, p := range list {
			m[fmt.Sprintf("%s %s parameter %s", where, p.In, p.Name)] = p
		}
		return m
	}
	before, after := byLocation(old), byLocation(updated)
	for at, p := range before {
		q, ok := after[at]
		if !ok {
			d.add(at, "removed")
			continue
		}
		if p.Explode != q.Explode {
			d.add(at, "list encoding changed")
		}
		d.schema(at, request, p.Schema, q.Schema)
	}
	for at, q := range after {
		if q.Required && !before[at].Required {
			d.add(at, "now required")
		}
	}
}

func (d *documentDiff) body(where string, dir direction, old, updated body) {
	for mediaType, before := range old.Content {
		if after, ok := updated.Content[mediaType]; ok {
			d.schema(where, dir, before.Schema, after.Schema)
		} else {
			d.add(where, "media type "+mediaType+" removed")
		}
	}
	for name, before := range old.Headers {
		if after, ok := updated.Headers[name]; ok {
			d.schema(where+" header "+name, dir, before.Schema, after.Schema)
		} else {
			d.add(where, "header "+name+" removed")
		}
	}
}

func TestOpenAPIDetectsBreaks(t *testing.T) {
	t.Parallel()
	released := releases[0]
	doc := parseDocument(t, released)
	delete(doc.Paths["/api/v1/tokens/{name}"], "delete")
	doc.Paths["/api/v1/added"] = map[string]*operation{"get": {}}
	doc.Paths["/commit"]["post"].Security = nil
	delete(doc.Paths["/commit"]["post"].Responses, "202")
	create, list := doc.Paths["/api/v1/tokens"]["post"], doc.Paths["/api/v1/tokens"]["get"]
	create.OperationID = "add-token"
	create.Parameters[0].Required = true
	clear(create.Responses["201"].Headers)
	list.Parameters[0].Name = "linearizable"
	list.Parameters[3].Schema.Maximum = new(100.0)

	input, token := doc.Components.Schemas["NewToken"], doc.Components.Schemas["Token"]
	input.Required = append(input.Required, "repos")
	input.Properties["role"].Enum = []jsonValue{`"reader"`, `"admin"`, `"owner"`}
	input.Properties["name"].MaxLength = new(100.0)
	input.Properties["expires_in"].unsupported = []string{"oneOf"}
	input.Properties["added"] = &schema{}
	delete(token.Properties, "expires")
	token.Required = missing(token.Required, []string{"by"})
	token.Properties["id"].Type = typeList{"string", "null"}
	token.Properties["repos"].Items.Type = typeList{"integer"}

	wantBreaks(t, compareDocuments(parseDocument(t, released), doc),
		"DELETE /api/v1/tokens/{name}: route removed",
		`POST /commit: authentication "" no longer accepted`,
		"POST /commit: response 202 removed",
		"POST /api/v1/tokens: operation ID changed from create-token to add-token",
		"POST /api/v1/tokens header parameter Idempotency-Key: now required",
		"POST /api/v1/tokens response 201: header X-Narwhal-Index removed",
		"GET /api/v1/tokens query parameter consistent: removed",
		"GET /api/v1/tokens query parameter limit: maximum is stricter",
		"NewToken.repos: now required in requests",
		`NewToken.role: enum value "developer" removed`,
		"NewToken.expires_in: cannot compare keyword oneOf; add it to the schema type of this test",
		"Token.expires: field removed",
		"Token.by: now optional in responses",
		"Token.id: type changed from [string] to [string null]",
		"Token.repos[]: type changed from [string] to [integer]",
	)
}
