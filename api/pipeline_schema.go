package api

import (
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/pipeline"
)

// SchemaPath is where every node serves the JSON Schema of narwhal.yml. It needs no token, because editors cannot
// send one and the schema is public.
const SchemaPath = "/narwhal.schema.json"

func (reg *registrar) servePipelineSchema() {
	schema := pipeline.Schema()
	reg.handle(&huma.Operation{
		OperationID: "read-schema", Method: http.MethodGet, Path: SchemaPath, Tags: []string{"pipelines"},
		Summary:     "Get the JSON Schema of narwhal.yml",
		Description: "The same as the output of `narwhal schema`. No token is required.",
		Security:    noToken,
		Responses: map[string]*huma.Response{"200": {Description: "JSON Schema", Content: map[string]*huma.MediaType{
			"application/schema+json": {
				Schema: reg.openAPI.Components.Schemas.Schema(reflect.TypeFor[map[string]any](), true, "Schema"),
			},
		}}},
	}, onThisNode, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/schema+json")
		w.Header().Set("Access-Control-Allow-Origin", "*") // for browser-based editors
		_, _ = w.Write(schema)                             // an error means that the client has disconnected
	})
}
