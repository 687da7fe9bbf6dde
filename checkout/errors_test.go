package checkout

import (
	"errors"
	"net/http"
	"path"
	"strconv"
	"strings"
	"testing"
)

func isPermanent(err error) bool {
	_, ok := errors.AsType[permanentError](err)
	return ok
}

func TestPermanentErrors(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	o.commit("refs/heads/main", files{"a": "1"})
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if status, err := strconv.Atoi(path.Base(strings.TrimSuffix(r.URL.Path, "/info/refs"))); err == nil {
			w.WriteHeader(status)
			return
		}
		next.ServeHTTP(w, r)
	})
	s := open(t)
	c := o.commitAt(strings.Repeat("ab", 20), "refs/heads/main")
	for url, fix := range map[string]string{
		server.URL + "/401": "--git-credentials-file", server.URL + "/403": "--git-credentials-file",
		server.URL + "/404": "check the URL", server.URL + "/api.git": "push the commit",
		"git://127.0.0.1/api.git": "--allow-protocol",
		server.URL + "/429":       "", server.URL + "/503": "",
	} {
		c.CloneURL = url
		if err := s.Ensure(t.Context(), c); err == nil || isPermanent(err) != (fix != "") || !strings.Contains(err.Error(), fix) {
			t.Errorf("%s: permanent is %v for %v; want the hint %q", url, isPermanent(err), err, fix)
		}
	}
	c.CloneURL, c.Ref, c.PullRequest, c.Forge = server.URL+"/api.git", "refs/merge-requests/7/head", 7, "gitlab"
	if err := s.Ensure(t.Context(), c); !errors.Is(err, ErrNotFound) || isPermanent(err) {
		t.Errorf("a fork's commit may arrive later: got %v", err)
	}
}

func TestPermanentOutputs(t *testing.T) {
	for stderr, want := range map[string]bool{
		"git@example.org: Permission denied (publickey).":                        true,
		"Host key verification failed.":                                          true,
		"fatal: remote error: access denied or repository not exported: /a":      true,
		"fatal: fsck error in packed object":                                     true,
		"error: cannot open objects/pack/tmp_pack_x: Permission denied":          false,
		"ssh: connect to host example.org port 22: Connection refused":           false,
		"remote: API rate limit exceeded; The requested URL returned error: 403": false,
		"error: inflate: data stream error":                                      false,
	} {
		err := markPermanent(&gitError{subcommand: "fetch", stderr: stderr, kind: classify(stderr), remote: &remote{scheme: "ssh"}})
		if isPermanent(err) != want {
			t.Errorf("%q: permanent is %v", stderr, !want)
		}
	}
}

func TestRefusalOfAnLFSServerIsNoTransportError(t *testing.T) {
	t.Parallel()
	const forbidden = "batch response: Authorization error: https://git.test/a.git/info/lfs/objects/batch" // for 403
	if got := classify(forbidden); !errors.Is(got, ErrAuth) {
		t.Errorf("got %v, want %v", got, ErrAuth)
	}
}

// git@nas:api.git is stored as an absolute path, as forges need it. On a plain server, it was relative.
func TestHintForPathInHomeDirectory(t *testing.T) {
	r, err := parseRemote("ssh://git@nas/api.git", allProtocols)
	if err != nil {
		t.Fatal(err)
	}

	const stderr = "fatal: '/api.git' does not appear to be a git repository"
	hint := (&gitError{stderr: stderr, kind: classify(stderr), remote: &r}).hint()
	if !strings.Contains(hint, "ssh://git@nas/~/api.git") {
		t.Errorf("hint %q", hint)
	}
}
