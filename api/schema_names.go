package api

import (
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// releasedSchemaNames maps the name of a Go type to the name that its schema has in released
// OpenAPI documents. Generated clients depend on schema names, so a type that is renamed needs
// an entry here.
var releasedSchemaNames = map[string]string{
	"AuditEvent":      "Deed",
	"CreatedToken":    "MadeToken",
	"DeliveryResult":  "Answer",
	"NodeUsage":       "NodeUse",
	"PushResult":      "Pushed",
	"RegistryChange":  "Credentials",
	"TimelineEvent":   "Moment",
	"UnreachableNode": "Unasked",
}

// identifier matches each name within a type name such as Page[example.com/fsm.AuditEvent].
var identifier = lazyregexp.New(`\w+`)

// schemaName is huma's default namer with releasedSchemaNames applied, also to type arguments.
func schemaName(t reflect.Type, hint string) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Name() != "" {
		hint = identifier.ReplaceAllStringFunc(t.Name(), func(name string) string {
			if released, ok := releasedSchemaNames[name]; ok {
				return released
			}
			return name
		})
	}
	// The default namer formats the hint only if the type has no name.
	return huma.DefaultSchemaNamer(reflect.TypeFor[struct{}](), hint)
}
