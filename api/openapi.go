package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/access"
)

const schemaPrefix = "#/components/schemas/"

// openAPIConfig returns the huma configuration of the API.
func openAPIConfig(version string) huma.Config {
	config := huma.DefaultConfig("narwhal", version)
	// serveOpenAPI serves the document instead of huma, so that it includes the streams. huma's documentation page
	// is disabled because it loads third-party scripts.
	config.OpenAPIPath, config.DocsPath, config.SchemasPath = "", "", ""
	config.CreateHooks = nil
	config.Components.Schemas = huma.NewMapRegistry(schemaPrefix, schemaName)
	config.Info.Description = "Every node serves the API. A node that is not the leader responds to writes with a 307 redirect to the leader, whose address is also in " + HeaderLeader + "."
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		"token": {
			Type: "http", Scheme: "bearer",
			Description: "An API token (nwa_…). The x-role field of each operation gives the required role.",
		},
	}
	config.Security = []map[string][]string{{"token": {}}}
	return config
}

// noToken is the OpenAPI security requirement of an operation that needs no token.
var noToken = []map[string][]string{{}}

// serveOpenAPI serves the OpenAPI document. It must be called after all other routes are added.
// Each format is rendered on its first request, because that costs more than the rest of New.
func (reg *registrar) serveOpenAPI() {
	normalizePaths(reg.openAPI)
	annotateRoles(reg.openAPI)
	describeErrors(reg.openAPI)
	describeQuotedNumbers(reg.openAPI.Components.Schemas)
	describeStatusCounts(reg.openAPI.Components.Schemas)
	serve := func(format string, render func() ([]byte, error)) {
		rendered := sync.OnceValues(render)
		reg.public.HandleFunc("GET "+prefix+"/openapi."+format, func(w http.ResponseWriter, r *http.Request) {
			body, err := rendered()
			if err != nil {
				reg.reject(w, r, reg.asProblem(fmt.Errorf("render the OpenAPI document: %w", err)))
				return
			}
			w.Header().Set("Content-Type", "application/openapi+"+format)
			_, _ = w.Write(body) // an error means that the client has disconnected
		})
	}
	serve("json", func() ([]byte, error) { return json.MarshalIndent(reg.openAPI, "", " ") })
	serve("yaml", reg.openAPI.YAML)
}

// documentedPattern converts a ServeMux pattern to OpenAPI syntax, which has no {name...} wildcard.
func documentedPattern(pattern string) string { return strings.Replace(pattern, "...}", "}", 1) }

// normalizePaths converts all paths in doc to OpenAPI syntax.
func normalizePaths(doc *huma.OpenAPI) {
	for path, item := range maps.Clone(doc.Paths) {
		delete(doc.Paths, path)
		doc.Paths[documentedPattern(path)] = item
	}
}

// annotateRoles adds the required role to each operation, as x-role.
func annotateRoles(doc *huma.OpenAPI) {
	byPattern := make(map[string]access.Requirement, len(routeAccess))
	for pattern, need := range routeAccess {
		byPattern[documentedPattern(pattern)] = need
	}
	for path, item := range doc.Paths {
		for method, op := range operationsOf(item) {
			if op.Extensions == nil {
				op.Extensions = make(map[string]any)
			}
			op.Extensions["x-role"] = byPattern[method+" "+path].String()
		}
	}
}

// operationsOf returns the operations of a path, by method.
func operationsOf(item *huma.PathItem) map[string]*huma.Operation {
	all := map[string]*huma.Operation{
		http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodPut: item.Put,
		http.MethodDelete: item.Delete, http.MethodPatch: item.Patch,
	}
	maps.DeleteFunc(all, func(_ string, op *huma.Operation) bool { return op == nil })
	return all
}

// describeErrors adds the response for errors to the API's operations with plain handlers. huma adds it to the others.
func describeErrors(doc *huma.OpenAPI) {
	problem := doc.Components.Schemas.Schema(reflect.TypeFor[Problem](), true, "")
	response := &huma.Response{
		Description: "Error", Content: map[string]*huma.MediaType{"application/problem+json": {Schema: problem}},
	}

	for path, item := range doc.Paths {
		for _, op := range operationsOf(item) {
			if strings.HasPrefix(path, prefix+"/") && op.Responses["default"] == nil {
				op.Responses["default"] = response
			}
		}
	}
}

// describeQuotedNumbers corrects the type of the fields with the JSON option "string", which huma ignores.
func describeQuotedNumbers(schemas huma.Registry) {
	for name, schema := range schemas.Map() {
		t := schemas.TypeFromRef(schemaPrefix + name)
		if t == nil || t.Kind() != reflect.Struct {
			continue
		}

		for _, field := range reflect.VisibleFields(t) {
			tag := strings.Split(field.Tag.Get("json"), ",")
			if member := schema.Properties[tag[0]]; member != nil && slices.Contains(tag[1:], "string") {
				*member = huma.Schema{Type: huma.TypeString, Description: member.Description}
			}
		}
	}
}

// textResponse documents a 200 response whose body is text of the given media type.
func textResponse(mediaType, description string) map[string]*huma.Response {
	content := map[string]*huma.MediaType{mediaType: {Schema: &huma.Schema{Type: "string"}}}
	return map[string]*huma.Response{"200": {Description: description, Content: content}}
}
