package checkout

import (
	"errors"
	"net/http"
	"strings"
	"testing"
)

func TestRedirectOnTheSameHost(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	lib := originAt(t, root, "lib.git", "sha1")
	libSHA := lib.commit("refs/heads/main", files{"l": "lib"})
	o := originAt(t, root, "api.git", "sha1")
	c := o.commitAt(o.commit("refs/heads/main",
		files{".gitmodules": gitmodules("lib", "../lib"), "lib": "=> " + libSHA}), "refs/heads/main")
	moved := map[string]string{"/oldest": "/old", "/old": "/api.git", "/lib": "/lib.git", "/loop": "/loop"}
	auth := &authFilter{}
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if to := moved[strings.TrimSuffix(r.URL.Path, "/info/refs")]; to != "" {
			http.Redirect(w, r, to+"/info/refs?"+r.URL.RawQuery, http.StatusMovedPermanently)
			return
		}
		auth.filter(w, r, next)
	})
	s := open(t, func(cfg *Config) {
		cfg.Credentials = func(string) (string, string, bool) { return user, secret, true }
	})
	c.CloneURL = server.URL + "/oldest"
	if got := read(t, newWorkspace(t, s, c, withSubmodules)+"/lib/l"); got != "lib" {
		t.Errorf("lib/l is %q", got)
	}
	if heads, err := s.Heads(t.Context(), c.CloneURL); err != nil || len(heads) != 1 {
		t.Errorf("heads: %v, %v", heads, err)
	}
	c.CloneURL = server.URL + "/loop"
	if err := s.Ensure(t.Context(), c); !errors.Is(err, ErrInvalid) {
		t.Errorf("a redirect loop: want ErrInvalid, got %v", err)
	}
}

func TestRedirectTargets(t *testing.T) {
	for _, test := range []struct {
		from, location string
		want           error
	}{
		{"http://forge.test/a", "https://Forge.test:443/b/info/refs?service=git-upload-pack", nil},
		{"https://forge.test/a", "http://forge.test/a/info/refs", ErrForbidden},
		{"https://forge.test/a", "https://forge.test:8443/a/info/refs", ErrForbidden},
		{"https://forge.test/a", "//other.test/a/info/refs", ErrForbidden},
		{"https://forge.test/a", "ssh://forge.test/a/info/refs", ErrForbidden},
		{"https://forge.test/a", "/users/sign_in", ErrAuth},
	} {
		from, err := parseRemote(test.from, allProtocols)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := from.redirect(test.location, allProtocols); !errors.Is(err, test.want) {
			t.Errorf("%s to %s: want %v, got %v", test.from, test.location, test.want, err)
		}
	}
}
