package origin

import "testing"

func TestNormalizeAndRepoName(t *testing.T) {
	for raw, want := range map[string][2]string{
		" https://github.com/acme/api/\n":         {"https://github.com/acme/api", "acme/api"},
		"https://ann@bitbucket.org/acme/api.git":  {"https://bitbucket.org/acme/api.git", "acme/api"},
		"git@gitlab.com:acme/backend/api.git":     {"ssh://git@gitlab.com/acme/backend/api.git", "acme/backend/api"},
		"ssh://git@host:2222/acme/api.git":        {"ssh://git@host:2222/acme/api.git", "acme/api"},
		"ann@nas:projects/api.git":                {"ssh://ann@nas/~/projects/api.git", "projects/api"},
		"git@nas:/srv/api.git":                    {"ssh://git@nas/srv/api.git", "srv/api"},
		"forgejo@host:acme/api.git":               {"ssh://forgejo@host/acme/api.git", "acme/api"},
		"gitea@host:acme/api.git":                 {"ssh://gitea@host/acme/api.git", "acme/api"},
		"org-1234@github.com:acme/api.git":        {"ssh://org-1234@github.com/acme/api.git", "acme/api"},
		"acme@acme.ghe.com:web/api.git":           {"ssh://acme@acme.ghe.com/web/api.git", "web/api"},
		"git://nas/api":                           {"git://nas/api", "api"},
		"/home/ann/src/api/.git":                  {"file:///home/ann/src/api/.git", "src/api"},
		"https://ann:token@github.com/acme/a.git": {"https://ann:token@github.com/acme/a.git", "acme/a"}, // validation rejects it
	} {
		if url := Normalize(raw); url != want[0] || RepoName(url) != want[1] {
			t.Errorf("%q: got %s named %s, want %v", raw, url, RepoName(url), want)
		}
	}
}
