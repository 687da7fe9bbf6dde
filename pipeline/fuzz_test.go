package pipeline

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

// FuzzRead looks for panics, malformed errors, plans that violate checkPlan's invariants, and results that differ
// between two calls. It plans every valid file for several commits.
func FuzzRead(f *testing.F) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		f.Fatal(err)
	}
	for _, path := range paths {
		script, err := txtar.ParseFile(path)
		if err != nil {
			f.Fatal(err)
		}
		for _, file := range script.Files {
			if filepath.Ext(file.Name) == ".yml" {
				f.Add(file.Data)
			}
		}
	}
	real, err := filepath.Glob("testdata/real/*.yml")
	if err != nil {
		f.Fatal(err)
	}
	for _, path := range real {
		data, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte(expandingFiles()["aliased steps in a matrix"]))
	f.Fuzz(func(t *testing.T, data []byte) {
		file, err := Read("narwhal.yml", data, Options{})
		again, err2 := Read("narwhal.yml", data, Options{})
		if (file == nil) != (again == nil) || !reflect.DeepEqual(err, err2) {
			t.Fatalf("Read is not deterministic: %v and %v", err, err2)
		}
		if err != nil {
			checkErrors(t, err)
			return
		}
		for _, facts := range []Facts{onMain, {}, {Event: "pull_request", Base: "main", Changed: []string{"a/b.go", ""}, ChangedKnown: true}, {Event: "tag", Tag: "v1"}} {
			p, err := file.Plan(facts)
			q, err2 := again.Plan(facts)
			if !reflect.DeepEqual(p, q) || !reflect.DeepEqual(err, err2) {
				t.Fatalf("Plan is not deterministic: %v %v and %v %v", p, err, q, err2)
			}
			if err != nil {
				checkErrors(t, err)
				continue
			}
			checkPlan(t, p)
			if n := countValues(reflect.ValueOf(p)); n > maxPlanValues {
				t.Fatalf("a file of %d bytes produced a plan with %d values", len(data), n)
			}
			_ = p.String()
		}
	})
}

// maxPlanValues exceeds Read's limit on an expanded file, because a plan also has the expanded needs and the input
// and matrix variables of each job.
const maxPlanValues = maxPlanNodes + maxJobs*(maxJobs+2*(maxInputs+maxMatrixKeys)+100)

// countValues counts the non-zero values in v, including map keys.
func countValues(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Pointer:
		return countValues(v.Elem()) // nil counts as zero
	case reflect.Struct:
		for i := range v.NumField() {
			n += countValues(v.Field(i))
		}
	case reflect.Slice:
		for i := range v.Len() {
			n += countValues(v.Index(i))
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			n += 2
		}
	case reflect.Invalid:
	default:
		if !v.IsZero() {
			n = 1
		}
	}
	return n
}
