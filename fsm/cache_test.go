package fsm

import (
	"slices"
	"strings"
	"testing"
)

// TestCacheScopes checks that a commit writes only to its own scope and falls back to more trusted ones.
func TestCacheScopes(t *testing.T) {
	const main = "refs/heads/main"
	for _, tt := range []struct {
		name     string
		commit   Commit
		want, v3 []string // for the current state version and for version 3
	}{
		{"main", Commit{Ref: main, Event: EventPush}, []string{main}, []string{"repo"}},
		{"another branch", Commit{Ref: "refs/heads/dev", Event: EventPush}, []string{"refs/heads/dev", main}, []string{"repo"}},
		{"a schedule", Commit{Ref: "refs/heads/dev", Event: EventSchedule}, []string{"refs/heads/dev", main}, []string{"repo"}},
		{"a tag", Commit{Ref: "refs/tags/v1", Event: EventTag}, []string{"refs/tags/v1", main}, []string{"repo"}},
		{
			"a bundle", Commit{Ref: "refs/heads/dev", Event: EventManual, Bundle: "aa"},
			[]string{"bundle/refs/heads/dev", "refs/heads/dev", main}, []string{"repo"},
		},
		{"a bundle for main", Commit{Ref: main, Event: EventManual, Bundle: "aa"}, []string{"bundle/" + main, main}, []string{"repo"}},
		{
			"a pull request", Commit{Ref: "refs/pull/7/head", Event: EventPullRequest, Base: "dev"},
			[]string{"pull/refs/pull/7/head", "refs/heads/dev", main}, []string{"pull/refs/pull/7/head", "repo"},
		},
		{
			"a pull request for main", Commit{Ref: "refs/pull/7/head", Event: EventPullRequest, Base: "main"},
			[]string{"pull/refs/pull/7/head", main}, []string{"pull/refs/pull/7/head", "repo"},
		},
		{
			"a pull request without a base", Commit{Ref: "refs/pull/7/head", Event: EventPullRequest},
			[]string{"pull/refs/pull/7/head", main}, []string{"pull/refs/pull/7/head", "repo"},
		},
	} {
		if got := newCurrentState().CacheScopes(tt.commit); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
		older := newCurrentState()
		older.version = 3
		if got := older.CacheScopes(tt.commit); !slices.Equal(got, tt.v3) {
			t.Errorf("%s, version 3: %q, want %q", tt.name, got, tt.v3)
		}
	}
}

// TestCacheScopesDefaultBranch checks that the fallback scope is chosen from the repository's known branches.
func TestCacheScopesDefaultBranch(t *testing.T) {
	const main, master, dev = "refs/heads/main", "refs/heads/master", "refs/heads/dev"
	for _, tt := range []struct {
		name  string
		heads []string
		want  string
	}{
		{"no known branches", nil, main},
		{"main", []string{dev, main}, main},
		{"master", []string{dev, master}, master},
		{"both", []string{main, master}, main},
	} {
		s := newCurrentState()
		for i, ref := range tt.heads {
			s, _ = Apply(s, uint64(i+1), 1, []Command{{AddBuild: &AddBuild{Key: ref, Commit: Commit{
				Repo: "acme/api", CloneURL: "https://git.example.com/acme/api.git", SHA: strings.Repeat("a", 40),
				Ref: ref, Event: EventPush,
			}}}})
		}
		if got := s.CacheScopes(Commit{Repo: "acme/api", Ref: dev, Event: EventPush}); !slices.Equal(got, []string{dev, tt.want}) {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
