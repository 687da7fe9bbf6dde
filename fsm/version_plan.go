package fsm

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// CheckPlanVersion returns an error if a plan has a field that is newer than a state version and not optional. A node
// of that version would ignore the field.
func CheckPlanVersion(p *pipeline.Pipeline, version uint) error {
	if version >= StateVersion {
		return nil
	}
	tooNew := func(subject, field string) error {
		return fmt.Errorf("%s uses a feature (%s) that some nodes do not support; upgrade all nodes, then retry the build",
			subject, field)
	}
	for i := range p.Jobs {
		if field := newerField(reflect.ValueOf(p.Jobs[i]), version); field != "" {
			return tooNew("job "+p.Jobs[i].Name, field)
		}
	}
	if field := newerField(reflect.ValueOf(p), version); field != "" {
		return tooNew("the pipeline", field)
	}
	return nil
}

// newerField returns the JSON name of a non-zero field in v that is newer than version and not optional, or "".
func newerField(v reflect.Value, version uint) (name string) {
	if !v.IsValid() || !commandVersions.tagged[v.Type()] {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer:
		name = newerField(v.Elem(), version)
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			name = max(name, newerField(element, version)) // independent of a map's order
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && name == ""; i++ {
			switch f := v.Type().Field(i); {
			case !f.IsExported() || v.Field(i).IsZero():
			case since(f) <= version:
				name = newerField(v.Field(i), version)
			case f.Tag.Get("optional") != "true":
				name, _, _ = strings.Cut(f.Tag.Get("json"), ",")
			}
		}
	}
	return name
}
