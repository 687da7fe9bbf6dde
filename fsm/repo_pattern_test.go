package fsm

import (
	"slices"
	"testing"
)

func TestMatchRepo(t *testing.T) {
	repos := []string{"acme", "acme/api", "acme/web", "acme/backend/api", "acme/a/b/c/api", "acme-labs/api"}
	for pattern, want := range map[string][]string{
		"acme/api":    {"acme/api"},
		"acme/*":      {"acme/api", "acme/web"},
		"acme/**":     {"acme/api", "acme/web", "acme/backend/api", "acme/a/b/c/api"},
		"acme/**/api": {"acme/api", "acme/backend/api", "acme/a/b/c/api"},
		"acme/a/**":   {"acme/a/b/c/api"},
		"**":          repos,
		"acme/[/**":   nil,
	} {
		got := slices.DeleteFunc(slices.Clone(repos), func(repo string) bool { return !MatchRepo(pattern, repo) })
		if !slices.Equal(got, want) {
			t.Errorf("%s matches %q, want %q", pattern, got, want)
		}
	}
}
