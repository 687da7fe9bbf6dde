package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

const root = "../../.."

// TestEveryTestHasATier compares tiers.txt and the phases with the source tree.
func TestEveryTestHasATier(t *testing.T) {
	needs.Time(t)
	entries, err := parseList(tierList)
	if err != nil {
		t.Fatal(err)
	}
	found, compiled := make(map[testID]bool), make(map[string]bool)
	for _, p := range phases {
		tests, err := p.discover(t.Context(), root, entries)
		if err != nil || !slices.ContainsFunc(tests, request{mode: "gate"}.selects) {
			t.Fatalf("phase %s has no test in the gate: %v", p.name, err)
		}
		for _, test := range tests {
			found[test.testID], compiled[test.file] = true, true
			if _, listed := entries[test.testID]; p.isolated && !listed {
				t.Errorf("%s %s is in no tier; add it to tiers.txt", test.pkg, test.name)
			}
			// One -skip pattern applies to all packages of a phase.
			for _, other := range tests {
				if test.fullOnly && !other.fullOnly && test.name == other.name {
					t.Errorf("%s is in different tiers in %s and %s; rename one", test.name, test.pkg, other.pkg)
				}
			}
		}
	}
	for id := range entries {
		if !found[id] {
			t.Errorf("tiers.txt lists %s %s, which does not exist; delete the line", id.pkg, id.name)
		}
	}
	for _, path := range conformanceFiles(t) {
		compiled[path] = true
	}
	for _, path := range filesWithTests(t) {
		if !compiled[path] {
			t.Errorf("no phase compiles %s; remove its build constraint", path)
		}
	}
}

// conformanceFiles returns the files that `make conformance` runs. They need data from outside the repository, so they
// are in no phase.
func conformanceFiles(t *testing.T) (paths []string) {
	top, err := filepath.Abs(root)
	makefile, readErr := os.ReadFile(filepath.Join(top, "Makefile"))
	if err = errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	_, recipe, _ := strings.Cut(string(makefile), "\nconformance:\n")
	recipe, _, _ = strings.Cut(recipe, "\n\n")
	for word := range strings.FieldsSeq(recipe) {
		if strings.HasPrefix(word, "./") {
			paths = append(paths, filepath.Join(top, word, "conformance_test.go"))
		}
	}
	return paths
}

// filesWithTests returns the module's files that declare a test, whatever their build constraints.
func filesWithTests(t *testing.T) (paths []string) {
	top, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != top && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		tests, err := testsInFile("", path)
		if len(tests) > 0 {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func TestInvalidList(t *testing.T) {
	for _, line := range []string{
		"nightly ./e2e TestB 1", "gate ./e2e TestB", "gate ./e2e TestB long", "gate ./e2e TestB 1 alone",
		"full ./e2e TestA 1",
	} {
		if _, err := parseList("gate ./e2e TestA 1 # comment\n" + line); err == nil || !strings.Contains(err.Error(), ":2:") {
			t.Errorf("%q: got %v, want an error for line 2", line, err)
		}
	}
}

func TestTiersCoverEveryKindOfTest(t *testing.T) {
	gate, full := request{mode: "gate"}, request{mode: "full"}
	for _, c := range []struct {
		test       test
		gate, full bool
	}{
		{test{}, true, false},
		{test{property: true}, true, true},
		{test{entry: entry{fullOnly: true}}, false, true},
	} {
		if gate.selects(c.test) != c.gate || full.selects(c.test) != c.full {
			t.Errorf("%+v: want gate %t, full %t", c.test, c.gate, c.full)
		}
	}
}

func TestBatchesShareOneProcessAndStartLongestFirst(t *testing.T) {
	named := func(name string, e entry) test { return test{testID: testID{name: name}, entry: e} }
	var got []string
	for _, b := range batch([]test{
		named("A", entry{seconds: 1}), named("B", entry{seconds: 2, shared: true}),
		named("C", entry{seconds: 9}), named("D", entry{seconds: 5, shared: true}),
	}) {
		got = append(got, pattern(request{}, b))
	}
	if want := []string{"^(C)$", "^(B|D)$", "^(A)$"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClustersOfTheFullTierRunAlone(t *testing.T) {
	node, other := test{testID: testID{nodePackage, "A"}}, test{testID: testID{"./fsm", "B"}}
	model, containers := test{testID: testID{modelPackage, "C"}}, test{testID: testID{enginePackage, "D"}}
	for _, c := range []struct {
		mode  string
		tests []test
		want  [][]test
	}{
		{"gate", []test{node, other}, [][]test{{node, other}}},
		{"full", []test{node, other}, [][]test{{other}, {node}}},
		{"full", []test{model, node, other}, [][]test{{other}, {model}, {node}}},
		{"full", []test{containers, other}, [][]test{{other}, {containers}}},
		{"one", []test{node}, [][]test{{node}}},
	} {
		if got := inTurns(request{mode: c.mode}, c.tests); !slices.EqualFunc(got, c.want, slices.Equal) {
			t.Errorf("%s: got %v, want %v", c.mode, got, c.want)
		}
	}
}
