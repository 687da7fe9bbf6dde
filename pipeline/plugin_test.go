package pipeline

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func planSettings(settings string) (*Plugin, error) {
	p, err := plan("", []byte("steps:\n- image: p\n  settings: "+settings), Options{})
	if err != nil {
		return nil, err
	}
	return p.Jobs[0].Steps[0].Plugin, nil
}

const awkwardSecret = "a\"b\\\n<c>"

// randomSetting returns a random value as a file has it, and as the plugin must decode it.
func randomSetting(rng *rand.Rand, depth int) (written, decoded any) {
	scalars := []any{nil, true, 7.0, -0.5, "", "7", "true", "a,b", "é\"\n\\", "$HOME", "x-y"}
	switch kind := rng.IntN(4); {
	case depth == 0 || kind == 0:
		v := scalars[rng.IntN(len(scalars))]
		return v, v
	case kind == 1:
		return map[string]any{"from_secret": "KEY"}, awkwardSecret
	case kind == 2:
		w, d := make([]any, rng.IntN(4)), []any{}
		for i := range w {
			d = append(d, nil)
			w[i], d[i] = randomSetting(rng, depth-1)
		}
		return w, d
	}
	w, d := map[string]any{}, map[string]any{}
	for range rng.IntN(4) {
		key := fmt.Sprint(scalars[rng.IntN(len(scalars))])
		w[key], d[key] = randomSetting(rng, depth-1)
	}
	return w, d
}

func TestSettingsRoundTripAsJSON(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		written, want := randomSetting(rng, 4)
		text, err := json.Marshal(written)
		if err != nil {
			t.Fatal(err)
		}
		p, err := planSettings(fmt.Sprintf("{a: {value: %s}}", text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		document, plain := p.Settings["PLUGIN_A"]
		if !plain {
			if _, ok := p.SecretJSON["PLUGIN_A"].Render(nil); ok {
				t.Errorf("%s was rendered without its secret", text)
			}
			document, _ = p.SecretJSON["PLUGIN_A"].Render(map[string]string{"KEY": awkwardSecret})
		}
		var got map[string]any
		if err := json.Unmarshal([]byte(document), &got); err != nil || !reflect.DeepEqual(got["value"], want) {
			t.Errorf("%s became %s: %v", text, document, err)
		}
	}
}

func FuzzSettings(f *testing.F) {
	f.Add("{a: [1, {b: {from_secret: K}}], c.d: 0x1F, e: {f: [.nan, 1e3, ~]}}")
	f.Add("{<<: {a: &x [b]}, c: [*x, *x], d: '${NARWHAL_REF}'}")
	f.Fuzz(func(t *testing.T, settings string) {
		p, err := planSettings(settings)
		if err != nil {
			checkErrors(t, err)
			return
		}
		for name, value := range p.Settings {
			if !isEnvName(name) || !strings.HasPrefix(name, pluginPrefix) || strings.ContainsRune(value, 0) {
				t.Errorf("invalid variable %q=%q", name, value)
			}
		}
		for _, template := range p.SecretJSON {
			values := make(map[string]string)
			for _, name := range template.Secrets() {
				values[name] = awkwardSecret
			}
			if document, _ := template.Render(values); !json.Valid([]byte(document)) {
				t.Errorf("invalid JSON: %s", document)
			}
		}
	})
}

func TestSecretNamesCoverEveryUse(t *testing.T) {
	p, err := plan("", []byte(`
secrets: [A]
env: {X: {from_secret: B}}
services: [{name: db, image: db, env: {X: {from_secret: C}}}]
steps:
  - {command: make, secrets: [D], env: {Y: {from_secret: E}}}
  - {image: p, settings: {a: {from_secret: F}, b: [{from_secret: G}, {from_secret: A}]}}
`), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := p.Jobs[0].SecretNames(); !slices.Equal(got, strings.Fields("A B C D E F G")) {
		t.Errorf("got %q", got)
	}
}

func TestCommitVariablesAreDefaults(t *testing.T) {
	f, err := ReadWithVariables("", []byte(`
env:
  NARWHAL_DEFAULT_BRANCH: own
  ALL: ${NARWHAL_COMMIT_MESSAGE}|${NARWHAL_COMMIT_AUTHOR}|${NARWHAL_SOURCE_BRANCH}|${NARWHAL_DEFAULT_BRANCH}|${NARWHAL_PREVIOUS_COMMIT}
steps: [{command: make}]
`), Options{}, map[string]string{"NARWHAL_SOURCE_BRANCH": "operator"})
	if err != nil || len(f.Warnings) > 0 {
		t.Fatal(err, f)
	}
	p, err := f.Plan(Facts{Message: "use ${X}", Author: "Ada", SourceBranch: "fix", DefaultBranch: "main", PreviousCommit: "abc"})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := p.Jobs[0].Env["ALL"], "use ${X}|Ada|operator|own|abc"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
