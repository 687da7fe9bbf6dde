package api

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestLinksToForges checks the links against each forge's URL scheme.
func TestLinksToForges(t *testing.T) {
	const sha = "0123456789012345678901234567890123456789"
	for name, test := range map[string]struct {
		commit fsm.Commit
		want   ForgeLinks
	}{
		"GitHub": {
			fsm.Commit{CloneURL: "https://github.com/acme/api.git", Ref: "refs/heads/fix/a#1", PullRequest: 7},
			ForgeLinks{"https://github.com/acme/api", "https://github.com/acme/api/commit/" + sha, "https://github.com/acme/api/tree/fix/a%231",
				"https://github.com/acme/api/pull/7"},
		},
		"self-hosted GitLab over SSH": {
			fsm.Commit{CloneURL: "ssh://git@git.example.org:2222/group/sub/api.git", Forge: "gitlab",
				Ref: "refs/tags/v1", PullRequest: 8},
			ForgeLinks{
				"https://git.example.org/group/sub/api", "https://git.example.org/group/sub/api/-/commit/" + sha,
				"https://git.example.org/group/sub/api/-/tree/v1", "https://git.example.org/group/sub/api/-/merge_requests/8",
			},
		},
		"Gitea under a subpath, without TLS": {
			fsm.Commit{CloneURL: "http://git.lan:3000/gitea/acme/api", Forge: "gitea", Ref: "refs/heads/main"},
			ForgeLinks{"http://git.lan:3000/gitea/acme/api", "http://git.lan:3000/gitea/acme/api/commit/" + sha,
				"http://git.lan:3000/gitea/acme/api/src/branch/main", ""},
		},
		"pull request ref": {fsm.Commit{CloneURL: "https://codeberg.org/a/b.git", Ref: "refs/pull/7/head"},
			ForgeLinks{Repo: "https://codeberg.org/a/b", Commit: "https://codeberg.org/a/b/commit/" + sha}},
		"credentials in the URL": {fsm.Commit{CloneURL: "https://ci:token@gitea.com/a/b.git"},
			ForgeLinks{Repo: "https://gitea.com/a/b", Commit: "https://gitea.com/a/b/commit/" + sha}},
		"unknown forge":   {fsm.Commit{CloneURL: "https://git.example.org/api.git", Ref: "refs/heads/main"}, ForgeLinks{}},
		"local directory": {fsm.Commit{CloneURL: "file:///srv/api.git", Forge: "github", Ref: "refs/heads/main"}, ForgeLinks{}},
		"no clone URL":    {fsm.Commit{Ref: "refs/heads/main"}, ForgeLinks{}},
	} {
		test.commit.SHA = sha
		if got := ForgeLinksOf(test.commit); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestLinksToFiles(t *testing.T) {
	const github, blob = "https://github.com/acme/api.git", "https://github.com/acme/api/blob/abc/"
	for _, tt := range []struct {
		commit        fsm.Commit
		file          string
		line, endLine int
		want          string
	}{
		{fsm.Commit{CloneURL: github}, "./src//a.go", 3, 5, blob + "src/a.go#L3-L5"},
		{fsm.Commit{CloneURL: github}, "/narwhal/src/a b#?%2e.go", 0, 0, blob + "a%20b%23%3F%252e.go"},
		{fsm.Commit{CloneURL: github}, "README.md", 3, 0, blob + "README.md?plain=1#L3"},
		{fsm.Commit{CloneURL: "https://gitlab.com/a/b.git"}, "a.go", 3, 5, "https://gitlab.com/a/b/-/blob/abc/a.go#L3-5"},
		{fsm.Commit{CloneURL: "https://u:pw@git.example/a/b", Forge: "gitea"}, "a.go", 3, 5, "https://git.example/a/b/src/commit/abc/a.go#L3-L5"},
		{fsm.Commit{CloneURL: github}, "a/../../../../evil/repo", 1, 0, ""},
		{fsm.Commit{CloneURL: github}, "/narwhal/src/../job/x", 1, 0, ""},
		{fsm.Commit{CloneURL: github}, `..\..\evil`, 1, 0, ""},
		{fsm.Commit{CloneURL: github}, "//evil.example/a", 1, 0, ""},
		{fsm.Commit{CloneURL: github}, "", 1, 0, ""},
		{fsm.Commit{CloneURL: github, Bundle: "digest"}, "a.go", 1, 0, ""},
		{fsm.Commit{CloneURL: "https://example.org/a/b.git"}, "a.go", 1, 0, ""},
	} {
		tt.commit.SHA = "abc"
		if got := forgeFileURL(tt.commit, tt.file, tt.line, tt.endLine); got != tt.want {
			t.Errorf("%s at %s: %q, want %q", tt.file, tt.commit.CloneURL, got, tt.want)
		}
	}
}
