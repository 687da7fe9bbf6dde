package api

import (
	"reflect"
	"testing"
)

func TestSchemaNameKeepsReleasedNames(t *testing.T) {
	type AuditEvent struct{}
	type AuditEventFilter struct{}
	for typ, want := range map[reflect.Type]string{
		reflect.TypeFor[AuditEvent]():                "Deed",
		reflect.TypeFor[*AuditEvent]():               "Deed",
		reflect.TypeFor[AuditEventFilter]():          "AuditEventFilter",
		reflect.TypeFor[Build]():                     "Build",
		reflect.TypeFor[genericPage[CreatedToken]](): "GenericPageMadeToken",
		reflect.TypeFor[struct{ ID int }]():          "BuildListBody",
	} {
		if got := schemaName(typ, "buildListBody"); got != want {
			t.Errorf("schemaName(%v) = %q, want %q", typ, got, want)
		}
	}
}

type genericPage[T any] struct{ Items []T }
