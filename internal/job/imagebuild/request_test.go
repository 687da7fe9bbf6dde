package imagebuild

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/pipeline"
)

func TestRequestCannotPushWithStoredLogins(t *testing.T) {
	stored, own := registry.Login{Username: "stored"}, registry.Login{Username: "own"}
	b := &Builder{Config{OnRequest: true}}
	b.cfg.Logins = map[string]registry.Login{"a.example": stored, "b.example": stored, "localhost:5000": stored}
	got, err := b.For(&Request{
		Build: pipeline.ImageBuild{Context: "a", File: "b", Tags: []string{"localhost:5000/a:1", "a.example/a:1"}, NoCache: true},
		Local: []string{"c.example"}, Logins: map[string]registry.Login{"b.example": own},
	})
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string][2]registry.Login{"a.example": {stored, {}}, "b.example": {own, own}, "localhost:5000": {}} {
		pull, _ := got.cfg.login(host, false)
		push, _ := got.cfg.login(host, true)
		if [2]registry.Login{pull, push} != want {
			t.Errorf("%s: pulls with %v and pushes with %v", host, pull, push)
		}
	}
	if !slices.Equal(got.cfg.Insecure, []string{"localhost:5000"}) {
		t.Errorf("plain HTTP is allowed for %q", got.cfg.Insecure)
	}
}

func TestBuilderRejectsRequests(t *testing.T) {
	build := pipeline.ImageBuild{Context: "a", File: "b"}
	if _, err := (&Builder{}).For(&Request{Build: build, Cache: "c"}); err == nil {
		t.Error("the builder of a build step accepts another build")
	}
	for _, r := range []*Request{nil, {Build: build, Cache: "../c"}} {
		if _, err := (&Builder{Config{OnRequest: true}}).For(r); err == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
}

func TestAnnotatedImagesGetAnOCIIndex(t *testing.T) {
	var images []v1.Image
	for _, arch := range []string{"amd64", "arm64"} {
		image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch})
		if err != nil {
			t.Fatal(err)
		}
		images = append(images, mutate.MediaType(image, types.OCIManifestSchema1))
	}
	list, err := join(images, []string{"linux/amd64", "linux/arm64"}, map[string]string{"title": "API"})
	if err != nil {
		t.Fatal(err)
	}
	raw, err := list.RawManifest()
	for _, want := range []string{string(types.OCIImageIndex), `"title":"API"`, `"architecture":"arm64"`} {
		if !strings.Contains(string(raw), want) {
			t.Errorf("the index lacks %s: %s (%v)", want, raw, err)
		}
	}
}
