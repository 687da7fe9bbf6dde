package gateway

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/secret"
)

// byteFields returns the paths of the fields of type []byte in t.
func byteFields(t reflect.Type, path string, seen []reflect.Type) (all []string) {
	switch kind := t.Kind(); {
	case slices.Contains(seen, t):
	case t == reflect.TypeFor[[]byte]():
		return []string{path}
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
		return byteFields(t.Elem(), path, seen)
	case kind == reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() {
				all = append(all, byteFields(f.Type, path+"."+f.Name, append(seen, t))...)
			}
		}
	}
	return all
}

// A new encrypted field would reach workers with the cluster's encryption, and they could not use it.
func TestAllBytesInWorkAreAccountedFor(t *testing.T) {
	known := map[string]string{
		".Secrets": "resealed", ".Registries": "resealed", ".Checkpoints.Key": "resealed",
		".Access.Credentials": "resealed", ".Access.DeployKey": "resealed",
		".Commit.Payload": "not encrypted", ".FollowUp.Generator.Source": "not encrypted",
		".Access.Forge.Sealed": "removed", ".Includes.Access.Credentials": "removed",
		".Includes.Access.DeployKey": "removed", ".Includes.Access.Forge.Sealed": "removed",
	}
	got := slices.Sorted(slices.Values(byteFields(reflect.TypeFor[link.Work](), "", nil)))
	if want := slices.Sorted(maps.Keys(known)); !slices.Equal(got, want) {
		t.Errorf("link.Work has the byte fields\n%q, want\n%q; handle a new one in resealWork or in permit.Worker.Work", got, want)
	}
}

func TestResealWork(t *testing.T) {
	box := func(b byte) *secret.Box {
		box, err := secret.New(bytes.Repeat([]byte{b}, 32))
		if err != nil {
			t.Fatal(err)
		}
		return box
	}
	cluster, worker := box(1), box(2)
	names := [][2]string{
		{"", "GLOBAL"}, {"acme/**", "GROUP"}, {"acme/api", fsm.EnvironmentSecret("production", "DEPLOY")},
		{"acme/api", fsm.RegistrySecret("r.example.com")}, {"", checkpoint.KeyName("d")},
		{"acme/api", fsm.SealedSetting(settings.DeployKey)}, {"acme/other", "STOLEN"},
	}
	var sealed [][]byte
	for _, n := range names {
		value, err := cluster.Seal(n[0], n[1], "value of "+n[1])
		if err != nil {
			t.Fatal(err)
		}
		sealed = append(sealed, value)
	}
	original := link.Work{
		Commit: fsm.Commit{Repo: "acme/api"}, Spec: &pipeline.Job{Environment: "production"},
		Secrets:     map[string][]byte{"GLOBAL": sealed[0], "GROUP": sealed[1], "DEPLOY": sealed[2], "STOLEN": sealed[6]},
		Registries:  map[string][]byte{"r.example.com": sealed[3]},
		Checkpoints: []fsm.Checkpoint{{Blob: fsm.Blob{Digest: "d"}, Key: sealed[4]}},
		Access:      &fsm.CloneAccess{Repo: "acme/api", DeployKey: sealed[5]},
	}
	values := func(w link.Work) [][]byte {
		return [][]byte{
			w.Secrets["GLOBAL"], w.Secrets["GROUP"], w.Secrets["DEPLOY"], w.Registries["r.example.com"], w.Checkpoints[0].Key,
			w.Access.DeployKey, w.Secrets["STOLEN"],
		}
	}
	sent := original
	resealWork(&sent, cluster, worker)
	for i, value := range values(sent) {
		scope, name := names[i][0], names[i][1]
		if text, _ := worker.Open(scope, name, value); (text == "value of "+name) != (name != "STOLEN") {
			t.Errorf("the worker decrypts %s as %q", name, text)
		}
		if _, err := cluster.Open(scope, name, value); err == nil {
			t.Errorf("%s still has the cluster's encryption", name)
		}
	}
	if !reflect.DeepEqual(values(original), sealed) {
		t.Error("resealWork has modified values of the state")
	}
}
