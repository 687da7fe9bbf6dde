package checkout

import (
	"context"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

type fixedLogin string

func (l fixedLogin) Login(context.Context) (string, error) { return string(l), nil }

// A forge's credentials can read other repositories, and a commit can name any of them in its .lfsconfig.
func TestLFSSendsForgeLoginOnlyToOwnRepository(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git-lfs"); err != nil {
		t.Fatalf("%v; install it with `scripts/deps.sh git-lfs`", err)
	}
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	var authorization atomic.Pointer[string] // of the last LFS request
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/objects/batch") {
			next.ServeHTTP(w, r)
			return
		}
		authorization.Store(new(r.Header.Get("Authorization")))
		http.NotFound(w, r)
	})
	s := open(t)
	pointer := "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("a", 64) + "\nsize 1\n"
	for _, tt := range []struct{ config, want string }{
		{"fetchexclude = docs", "Basic " + basic},
		{"url = " + server.URL + "/api.git/info/lfs", "Basic " + basic},
		{"url = " + server.URL + "/other.git/info/lfs", ""},
	} {
		tree := files{".lfsconfig": "[lfs]\n\t" + tt.config + "\n", ".gitattributes": "*.bin filter=lfs\n", "a.bin": pointer}
		c := o.commitAt(o.commit("refs/heads/main", tree), "refs/heads/main")
		c.CloneURL = server.URL + "/api.git"
		ctx := WithAccess(t.Context(), Access{URL: c.CloneURL, Forge: fixedLogin(user + ":" + secret)})
		if err := s.Ensure(ctx, c); err != nil {
			t.Fatal(err)
		}
		err := s.Checkout(ctx, c, pipeline.Clone{LFS: true}, t.TempDir()) // fails, because the server has no objects
		if got := authorization.Swap(nil); got == nil {
			t.Errorf("%s: no LFS request: %v", tt.config, err)
		} else if *got != tt.want {
			t.Errorf("%s: got the authorization %q, want %q", tt.config, *got, tt.want)
		}
	}
}
