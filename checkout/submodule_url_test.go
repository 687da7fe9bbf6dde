package checkout

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestSubmoduleRemotes(t *testing.T) {
	const https = "https://forge.test/acme/api.git"
	for _, test := range []struct{ origin, url, want string }{
		{https, "https://ann@Forge.test:443/acme/lib.git", "https://Forge.test:443/acme/lib.git"},
		{https, "ssh://git@forge.test:2222/acme/lib.git", "https://forge.test/acme/lib.git"},
		{https, "git@forge.test:acme/lib.git", "https://forge.test/acme/lib.git git@forge.test:acme/lib.git"},
		{https, "git://forge.test/acme/lib", "https://forge.test/acme/lib"},
		{"https://forge.test:3000/gitea/acme/api", "git@forge.test:acme/lib", "https://forge.test:3000/gitea/acme/lib"},
		{"ssh://git@forge.test:2222/acme/api", "https://forge.test/acme/lib", "ssh://git@forge.test:2222/acme/lib"},
		{"git@forge.test:acme/api", "http://forge.test/acme/lib", "git@forge.test:acme/lib"},
		{"git@forge.test:acme/api", "https://forge.test/acme/lib", "git@forge.test:acme/lib anonymous:https://forge.test/acme/lib"},
		{https, "https://public.test/x/lib", "anonymous:https://public.test/x/lib"},
		{https, "git@public.test:x/lib", "anonymous:https://public.test/x/lib"},
		{https, "http://public.test/x/lib", ""},
		{https, "https://public.test:8443/x/lib", ""},
		{https, "https://forge.test:8443/acme/lib", ""},
		{https, "git@other.test:acme/lib", ""},
		{https, "/srv/git/lib", ""},
	} {
		origin, err := parseRemote(test.origin, allProtocols)
		if err != nil {
			t.Fatal(err)
		}
		policy := submodulePolicy{origin: origin, repo: "acme/api", protocols: []string{"https", "ssh"}, hosts: []string{"Public.test"}}
		remotes, err := policy.remotes(test.url)
		if test.want == "" {
			if !errors.Is(err, ErrForbidden) {
				t.Errorf("%s: want ErrForbidden, got %v, %v", test.url, remotes, err)
			}
			continue
		}
		var got []string
		for _, r := range remotes {
			got = append(got, map[bool]string{true: "anonymous:"}[r.anonymous]+r.url)
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("%s of %s: got %q, %v; want %q", test.url, test.origin, got, err, test.want)
		}
	}
}

func TestSubmodulesFollowDepth(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	server := serve(t, root, nil)
	lib := originAt(t, root, "acme/lib.git", "sha1")
	pinned := lib.git("rev-parse", lib.chain("refs/heads/main", 5)+"~1")
	lib.git("tag", "-a", "-m", "release", "v1", pinned+"~1")
	o := originAt(t, root, "acme/api.git", "sha1")
	c := o.commitAt(o.commit("refs/heads/main", files{
		".gitmodules": gitmodules("lib", "ssh://git@127.0.0.1:2222/acme/lib.git", "skipped", "../gone.git") + "\tupdate = none\n",
		"lib":         "=> " + pinned, "skipped": "=> " + pinned,
	}), "refs/heads/main")
	c.CloneURL = server.URL + "/acme/api.git"
	s := open(t)
	for depth, want := range map[int]string{0: "4", 2: "2"} {
		dir, _ := checkoutForBuild(t, s, c, 1, pipeline.Clone{Submodules: true, Depth: depth})
		moved := filepath.Join(t.TempDir(), "workspace") // as in a container
		if err := os.Rename(dir, moved); err != nil {
			t.Fatal(err)
		}
		if got := stepGit(t, moved+"/lib", "rev-list", "--count", "HEAD"); got != want {
			t.Errorf("depth %d: the submodule has %s commits, want %s", depth, got, want)
		}
		if got := stepGit(t, moved, "submodule", "status", "lib"); !strings.HasPrefix(got, pinned+" lib (v1-1-g") {
			t.Errorf("depth %d: git submodule status prints %q", depth, got)
		}
		if exists(moved + "/.git/modules/lib/objects/info/alternates") {
			t.Error("the submodule uses a mirror that is not mounted in the container")
		}
		stepGit(t, moved+"/lib", "fsck")
	}
}

func TestSubmodulesOnAnAllowedHost(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	guard := &authFilter{}
	other := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/private.git") {
			guard.filter(w, r, next)
			return
		}
		if r.Header.Get("Authorization") != "" {
			t.Errorf("credentials were sent for %s", r.URL)
		}
		next.ServeHTTP(w, r)
	})
	forge := serve(t, root, guard.filter)
	s := open(t, func(cfg *Config) {
		cfg.SubmoduleHosts = []string{strings.TrimPrefix(other.URL, "http://")}
		cfg.Credentials = func(string) (string, string, bool) { return user, secret, true }
	})
	o := originAt(t, root, "api.git", "sha1")
	for name, want := range map[string]error{"public.git": nil, "private.git": ErrAuth} {
		lib := originAt(t, root, name, "sha1")
		direct := lib.commitAt(lib.commit("refs/heads/main", files{"l": name}), "refs/heads/main")
		direct.CloneURL = other.URL + "/" + name
		if want != nil { // a mirror that was fetched with credentials must not serve the submodule
			ensure(t, s, direct)
		}
		c := o.commitAt(o.commit("refs/heads/main",
			files{".gitmodules": gitmodules("lib", direct.CloneURL), "lib": "=> " + direct.SHA}), "refs/heads/main")
		c.CloneURL = forge.URL + "/api.git"
		ensure(t, s, c)
		dir := t.TempDir()
		if err := s.Checkout(t.Context(), c, withSubmodules, dir); !errors.Is(err, want) || exists(dir+"/lib/l") != (want == nil) {
			t.Errorf("%s: want %v, got %v", name, want, err)
		}
	}
	if err := CheckSubmoduleHosts([]string{"https://github.com"}); !errors.Is(err, ErrInvalid) {
		t.Errorf("a URL as a host: want ErrInvalid, got %v", err)
	}
}

// The git directory of one submodule must not be inside that of another.
func TestSubmoduleNamesThatOverlap(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := o.commit("refs/heads/lib", files{"l": "lib"})
	c := o.commitAt(o.commit("refs/heads/main", files{
		".gitmodules": gitmodules("a", "../api.git") + "[submodule \"a/hooks\"]\n\tpath = b\n\turl = ../api.git\n",
		"a":           "=> " + sha, "b": "=> " + sha,
	}), "refs/heads/main")
	s, dir := open(t), t.TempDir()
	ensure(t, s, c)
	if err := s.Checkout(t.Context(), c, withSubmodules, dir); !errors.Is(err, ErrInvalid) || exists(dir+"/.git/modules/a/hooks") {
		t.Errorf("want ErrInvalid, got %v", err)
	}
}
