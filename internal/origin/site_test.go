package origin

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestSiteWithoutAConnectedForge(t *testing.T) {
	for _, tt := range []struct {
		repo, url, forge string
		want             Site
	}{
		{"api", "ssh://git@github.com/acme/api.git", "", Site{"github", "https://github.com", "https://api.github.com", "acme/api"}},
		{"acme/api", "http://host:3000/git/acme/api.git", "gitea", Site{"gitea", "http://host:3000/git", "http://host:3000/git/api/v1", "acme/api"}},
		{"other", "https://host/a/b/c.git", "", Site{"", "https://host", "", "a/b/c"}},
		{"acme/api", "file:///srv/acme/api", "", Site{}},
	} {
		if got := SiteOf(fsm.New(), fsm.Commit{Repo: tt.repo, CloneURL: tt.url, Forge: tt.forge}); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.url, got, tt.want)
		}
	}
}
