package nativedocker

import (
	"slices"
	"testing"
)

func TestWithoutGitHubCache(t *testing.T) {
	env := []string{"INPUT_CACHE-FROM=type=gha\ntype=registry,ref=a/b", "INPUT_CACHE-TO=mode=max,type=gha", "INPUT_LABELS=type=gha"}
	want := []string{"INPUT_CACHE-FROM=type=registry,ref=a/b", "INPUT_CACHE-TO="}
	if got := WithoutGitHubCache("docker/build-push-action@v6", env); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	bake := []string{"INPUT_SET=*.cache-from=type=gha\napp.cache-to+=mode=max,type=gha\n*.args.A=type=gha"}
	if got := WithoutGitHubCache("docker/bake-action@v6", bake); !slices.Equal(got, []string{"INPUT_SET=*.args.A=type=gha"}) {
		t.Errorf("bake gets %q", got)
	}
	if got := WithoutGitHubCache("acme/build@v1", env); got != nil {
		t.Errorf("another action gets %q", got)
	}
}
