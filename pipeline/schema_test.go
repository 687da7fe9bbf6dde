package pipeline

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/testing/needs"
)

const schemaFile = "../docs/narwhal.schema.json"

func TestSchemaFile(t *testing.T) {
	if *rewrite {
		if err := os.WriteFile(schemaFile, Schema(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(data, Schema()) {
		t.Errorf("%s is out of date; run this test with -rewrite", schemaFile)
	}
}

func compileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(Schema()))
	if err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("narwhal.schema.json", doc); err != nil {
		t.Fatal(err)
	}
	schema, err := c.Compile("narwhal.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	return schema
}

// sample is a valid pipeline file.
type sample struct {
	name string
	data []byte
}

// samples returns all valid pipeline files in testdata and in the reference.
func samples(t *testing.T) []sample {
	t.Helper()
	var all []sample
	scripts, _ := filepath.Glob("testdata/*.txt")
	for _, path := range scripts {
		script, err := txtar.ParseFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range script.Files {
			if filepath.Ext(f.Name) == ".yml" {
				all = append(all, sample{filepath.Base(path) + " " + f.Name, f.Data})
			}
		}
	}
	files, _ := filepath.Glob("testdata/real/*.yml")
	for _, path := range files {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, sample{path, data})
	}
	pages, _ := filepath.Glob("../docs/*.md")
	for _, path := range append(pages, moreExamples) {
		all = append(all, yamlBlocks(t, path)...)
	}
	return slices.DeleteFunc(all, func(s sample) bool {
		_, err := Read("narwhal.yml", s.data, Options{})
		return err != nil
	})
}

const (
	moreExamples  = "../e2e/testdata/examples.md" // has the keys and forms that no page of the manual shows
	examplePrefix = "example in "                 // starts the name of a sample from a Markdown file
)

// yamlBlocks returns the examples of a Markdown file.
func yamlBlocks(t *testing.T, path string) (all []sample) {
	t.Helper()
	doc, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$").FindAllSubmatch(doc, -1) {
		all = append(all, sample{fmt.Sprintf("%s%s, block %d", examplePrefix, filepath.Base(path), i+1), m[1]})
	}
	return all
}

// asJSON decodes a file as an editor's schema validator does.
func asJSON(t *testing.T, data []byte) any {
	t.Helper()
	var v any
	if err := yaml.Unmarshal(data, &v); err != nil {
		t.Fatalf("%v\n%s", err, data)
	}
	encoded, err := json.Marshal(stringifyKeys(v))
	if err != nil {
		t.Fatalf("%v\n%s", err, data)
	}
	decoded, err := jsonschema.UnmarshalJSON(bytes.NewReader(encoded))
	if err != nil {
		t.Fatal(err)
	}
	return decoded
}

// stringifyKeys converts all map keys to strings, as JSON requires.
func stringifyKeys(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for k := range v {
			v[k] = stringifyKeys(v[k])
		}
	case map[any]any:
		m := make(map[string]any, len(v))
		for k := range v {
			m[fmt.Sprint(k)] = stringifyKeys(v[k])
		}
		return m
	case []any:
		for i := range v {
			v[i] = stringifyKeys(v[i])
		}
	}
	return v
}

func TestSchemaAcceptsValidFiles(t *testing.T) {
	schema := compileSchema(t)
	all := samples(t)
	if len(all) < 40 {
		t.Errorf("only %d samples", len(all))
	}
	for _, s := range all {
		if err := schema.Validate(asJSON(t, s.data)); err != nil {
			t.Errorf("%s: %v\n%s", s.name, err, s.data)
		}
	}
}

// everyKey is the testdata archive whose files use every key.
const everyKey = "every.txt"

// usedKeys returns the keys, as "section.key", that occur in the samples whose names start with prefix.
func usedKeys(t *testing.T, prefix string) map[string]bool {
	t.Helper()
	used := includeKeys(t) // a sample is a single file
	for _, s := range samples(t) {
		if !strings.HasPrefix(s.name, prefix) {
			continue
		}
		walkSections(asJSON(t, s.data), object(topSection), func(v map[string]any, sec *section) {
			for k := range v {
				used[sec.id+"."+k] = true
			}
		})
	}
	return used
}

// TestEveryKey ensures that TestSchemaAgainstRead mutates every key.
func TestEveryKey(t *testing.T) {
	used := usedKeys(t, everyKey)
	for _, sec := range sections {
		for _, f := range sec.fields {
			if !used[sec.id+"."+f.key] {
				t.Errorf("%s has no %q %s", everyKey, f.key, sec.where)
			}
		}
	}
}

// TestExampleOfEveryKey checks that the manual or moreExamples has an example of each key; package e2e runs those
// examples. A setting that is valid both at the top level and in a job needs only one example, as does each of
// containerFields.
func TestExampleOfEveryKey(t *testing.T) {
	used := usedKeys(t, examplePrefix)
	for _, f := range settings {
		either := used[topSection.id+"."+f.key] || used[jobSection.id+"."+f.key]
		used[topSection.id+"."+f.key], used[jobSection.id+"."+f.key] = either, either
	}
	places := []*section{topSection, jobSection, stepSection, serviceSection}
	for _, f := range containerFields {
		anywhere := slices.ContainsFunc(places, func(sec *section) bool { return used[sec.id+"."+f.key] })
		for _, sec := range places {
			used[sec.id+"."+f.key] = anywhere
		}
	}
	for _, sec := range sections {
		for _, f := range sec.fields {
			if !used[sec.id+"."+f.key] {
				t.Errorf("neither docs/ nor %s has an example of %q %s", moreExamples, f.key, sec.where)
			}
		}
	}
}

// walkSections calls visit for each map in a document that corresponds to a section.
func walkSections(v any, s *shape, visit func(map[string]any, *section)) {
	switch s.kind {
	case isList:
		if list, ok := v.([]any); ok {
			for _, item := range list {
				walkSections(item, s.elem, visit)
			}
		}
	case isMap:
		if m, ok := v.(map[string]any); ok {
			for k, item := range m {
				if !strings.HasPrefix(k, "x-") {
					walkSections(item, s.elem, visit)
				}
			}
		}
	case isEither:
		for _, alternative := range s.alternatives {
			walkSections(v, alternative, visit)
		}
	case isObject:
		if m, ok := v.(map[string]any); ok {
			visit(m, s.section)
			for _, f := range s.section.fields {
				if item, ok := m[f.key]; ok {
					walkSections(item, f.shape, visit)
				}
			}
		}
	}
}

// forEachMutation changes one value in root at a time and calls try after each change. mustReject is true if the
// schema has to reject the change.
func forEachMutation(root any, s *shape, try func(change string, mustReject bool)) {
	walkSections(root, s, func(m map[string]any, sec *section) {
		if sec.rest == nil {
			m["zzz"] = "a"
			try("an unknown key "+sec.where, true)
			delete(m, "zzz")
		}
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if strings.HasPrefix(key, "x-") {
				continue
			}
			original := m[key]
			nested := []any{[]any{1}}
			if sec == stepSection && strings.HasPrefix(key, "command") { // the schema cannot tell a list alias from a list
				nested = []any{[]any{map[string]any{}}}
			}
			for _, wrong := range []any{nested, map[string]any{"zzz": map[string]any{"zzz": map[string]any{}}}} {
				m[key] = wrong
				_, isMap := wrong.(map[string]any) // the settings of a plugin can be any map
				try(fmt.Sprintf("%s %s: %v", key, sec.where, wrong), !isMap || key != "settings")
			}
			for _, odd := range []any{"no such thing", 7777777, -7777777, true, 1.5, "", nil} {
				m[key] = odd
				try(fmt.Sprintf("%s %s: %v", key, sec.where, odd), false)
			}
			delete(m, key)
			try(fmt.Sprintf("no %s %s", key, sec.where), false)
			m[key] = original
		}
	})
}

// TestSchemaAgainstRead mutates every value in the everyKey files. Read must reject everything that the schema
// rejects, and both must reject wrong types and unknown keys.
func TestSchemaAgainstRead(t *testing.T) {
	needs.Time(t)
	schema := compileSchema(t)
	count, rejected := 0, 0
	for _, s := range samples(t) {
		if !strings.HasPrefix(s.name, everyKey) {
			continue
		}
		root := asJSON(t, s.data)
		forEachMutation(root, object(topSection), func(change string, mustReject bool) {
			count++
			data, err := json.Marshal(root) // JSON is valid YAML
			if err != nil {
				t.Fatal(err)
			}
			readErr, schemaErr := error(nil), schema.Validate(asJSON(t, data))
			if _, readErr = Read("narwhal.yml", data, Options{}); schemaErr != nil {
				rejected++
			}
			switch {
			case schemaErr != nil && readErr == nil:
				t.Errorf("%s: %s: the schema rejects it, but Read accepts it: %v", s.name, change, schemaErr)
			case mustReject && (readErr == nil || schemaErr == nil):
				t.Errorf("%s: %s: want two errors, got %v from Read and %v from the schema", s.name, change, readErr, schemaErr)
			}
		})
	}
	t.Logf("%d mutations, %d rejected by the schema", count, rejected)
	if rejected < 900 {
		t.Errorf("of %d mutations the schema rejected only %d", count, rejected)
	}
}

// TestKeyNames checks that the pattern and the character sets of each keyNames agree.
func TestKeyNames(t *testing.T) {
	names := []string{"", "a", "x", "xa", "x-", "x-a", "X-a", "x_", "x.", "x/", "_", "_a", "9", "9a", "a9", "a-b", "a.b", "a/b", "-a", ".a", "/a", "a b", "ä", "a_", "x9", "xx-"}
	for _, k := range []keyNames{variableNames, inputNames, matrixNames, jobNames, labelNames} {
		re := regexp.MustCompile(k.pattern)
		for _, name := range names {
			if got, want := re.MatchString(name), k.valid(name, 63) && !strings.HasPrefix(name, "x-"); got != want {
				t.Errorf("%s: match of %q = %v, want %v", k.pattern, name, got, want)
			}
		}
	}
}
