package jobspec

import "testing"

func TestParseUses(t *testing.T) {
	for text, want := range map[string]Uses{
		"a/b@v1":                          {Repo: "a/b", Ref: "v1"},
		"a/.github/x//y/@release/v1":      {Repo: "a/.github", Path: "x/y", Ref: "release/v1"},
		"https://Example.com:3000/a/b@v1": {Server: "https://example.com:3000", Repo: "a/b", Ref: "v1"},
		"./":                              {Local: true},
		`.\a\b`:                           {Local: true, Path: "a/b"},
		".//etc/../a@b":                   {Local: true, Path: "a@b"},
		"$/a":                             {Self: true, Path: "a"},
		"docker://alpine:3":               {Docker: "alpine:3"},
	} {
		if got, err := ParseUses(text); got != want || err != nil {
			t.Errorf("ParseUses(%q) = %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "a/b", "a@v1", "a/b@", "a/b@c@d", "docker://", "./..", "./a/../../b", "a/b/../../c@v1", "../b@v1", "a/..@v1",
		"-a/b@v1", "a b/c@v1", "a/b@-x", "a/b@+x", "a/b@x:y", "a/b@x..y", "a/b@v1\n", "https://u:p@example.com/a/b@v1",
		"https:///a/b@v1", "https://example.com?x/a/b@v1", "file:///a/b@v1",
	} {
		if got, err := ParseUses(text); err == nil {
			t.Errorf("ParseUses(%q) = %+v, want an error", text, got)
		}
	}
}
