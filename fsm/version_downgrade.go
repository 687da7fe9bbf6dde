package fsm

import (
	"reflect"

	"github.com/codepr/narwhal/pipeline"
)

// Downgrade returns a copy of c without the optional fields that are newer than the given state
// version. A field is optional if it has the tag `optional:"true"`: the command is still correct
// without it. This lets a cluster keep building during a rolling upgrade.
func Downgrade(c Command, version uint) Command {
	reflect.ValueOf(&c).Elem().Set(withoutOptional(reflect.ValueOf(c), version))
	f := c.FinishAttempt
	if f == nil || f.Outcome.Packed == nil || f.Outcome.Plan != nil {
		return c
	}
	plan, err := pipeline.Unpack(f.Outcome.Packed)
	if err != nil {
		return c // Apply rejects it
	}
	reflect.ValueOf(&plan).Elem().Set(withoutOptional(reflect.ValueOf(plan), version))
	if packed, err := plan.Pack(); err == nil { // otherwise the command still needs the newer version
		finish := *f
		finish.Outcome.Packed = packed
		c.FinishAttempt = &finish
	}
	return c
}

// withoutOptional returns v, or a copy of it if a field must be cleared. It does not modify v.
func withoutOptional(v reflect.Value, version uint) reflect.Value {
	if commandVersions.minVersion(v) <= version {
		return v
	}
	out := reflect.New(v.Type()).Elem()
	switch v.Kind() {
	case reflect.Pointer:
		out.Set(reflect.New(v.Type().Elem()))
		out.Elem().Set(withoutOptional(v.Elem(), version))
	case reflect.Slice:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(withoutOptional(v.Index(i), version))
		}
	case reflect.Map:
		out.Set(reflect.MakeMapWithSize(v.Type(), v.Len()))
		for it := v.MapRange(); it.Next(); {
			out.SetMapIndex(it.Key(), withoutOptional(it.Value(), version))
		}
	case reflect.Struct:
		out.Set(v)
		for i := range v.NumField() {
			switch f := v.Type().Field(i); {
			case !f.IsExported():
			case since(f) > version && f.Tag.Get("optional") == "true":
				out.Field(i).SetZero()
			default:
				out.Field(i).Set(withoutOptional(v.Field(i), version))
			}
		}
	default:
		return v
	}
	return out
}
