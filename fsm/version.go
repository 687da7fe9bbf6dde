package fsm

import (
	"fmt"
	"reflect"
	"strconv"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// StateVersion is the highest state version that this binary can apply.
//
// Raise it when you add the first field since the last release to a command or to a type that a command contains,
// and tag the field with the new version, as in `since:"2"`. The leader never proposes a command whose
// MinStateVersion exceeds the version of any node that stores the Raft log, because that node would have to stop.
//
// A change in how existing commands are applied has no tag. Apply must make it conditional on State.Version, which
// the leader raises once all nodes support it. If existing state must change, add a migration to raiseVersion.
const StateVersion = stateversion.SafeDefaults

// Version returns the active state version. All nodes that stored the Raft log supported it when it was raised.
func (s *State) Version() uint { return s.version }

// MinStateVersion returns the lowest state version that can apply a command.
func MinStateVersion(c Command) uint {
	version := commandVersions.minVersion(reflect.ValueOf(c))
	if f := c.FinishAttempt; f != nil && f.Outcome.Packed != nil && f.Outcome.Plan == nil &&
		commandVersions.tagged[reflect.TypeFor[pipeline.Pipeline]()] {
		if plan, err := pipeline.Unpack(f.Outcome.Packed); err == nil { // Apply rejects a malformed plan
			version = max(version, commandVersions.minVersion(reflect.ValueOf(plan)))
		}
	}
	return version
}

var commandVersions = newVersionedTypes(reflect.TypeFor[Command]())

// versionedTypes is the set of types that contain a field with a "since" tag, at any depth.
type versionedTypes struct{ tagged map[reflect.Type]bool }

func newVersionedTypes(root reflect.Type) versionedTypes {
	vt := versionedTypes{make(map[reflect.Type]bool)}
	for before := -1; before != len(vt.tagged); { // iterate to a fixed point, because types can be recursive
		before = len(vt.tagged)
		vt.mark(root, make(map[reflect.Type]bool))
	}
	return vt
}

// mark adds t and the types it contains to the set if they have a tagged field. It reports whether t has one.
func (vt versionedTypes) mark(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return vt.tagged[t]
	}
	seen[t] = true
	found := false
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		found = vt.mark(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() {
				found = vt.mark(f.Type, seen) || since(f) > 1 || found
			}
		}
	}
	if found {
		vt.tagged[t] = true
	}
	return found
}

// since returns the state version that introduced a field.
func since(f reflect.StructField) uint {
	text, ok := f.Tag.Lookup("since")
	if !ok {
		return 1
	}
	v, err := strconv.ParseUint(text, 10, 32)
	if err != nil || v < 2 {
		panic(fmt.Sprintf("field %s: since:%q must be a version of at least 2", f.Name, text)) // tags are constants
	}
	return uint(v)
}

// minVersion returns the highest version that introduced any non-zero field in v.
func (vt versionedTypes) minVersion(v reflect.Value) uint {
	newest := uint(1)
	if !v.IsValid() || !vt.tagged[v.Type()] {
		return newest
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			newest = vt.minVersion(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			newest = max(newest, vt.minVersion(v.Index(i)))
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			newest = max(newest, vt.minVersion(it.Value()))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !v.Field(i).IsZero() {
				newest = max(newest, since(f), vt.minVersion(v.Field(i)))
			}
		}
	}
	return newest
}
