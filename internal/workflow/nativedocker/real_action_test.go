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
	if got := WithoutGitHubCache("acme/build@v1", env); got != nil {
		t.Errorf("another action gets %q", got)
	}
}
