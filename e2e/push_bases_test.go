package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// checkoutWithLargeFile returns a repository with a file that compresses to over 200 KiB. Its job checks that file.
func checkoutWithLargeFile(t *testing.T) *testcluster.Repository {
	t.Helper()
	var large strings.Builder
	for range 16_000 {
		large.WriteString(rand.Text() + "\n")
	}
	r := repository(t)
	_, err := r.Commit("first", map[string]string{
		"large": large.String(), "narwhal.yml": smallJob + "steps: [{command: 'test $(wc -l < large) = 16000'}]\n",
	})
	must(t, err)
	return r
}

// pushLine pushes an uncommitted line through addr, checks the kind of upload, and waits until the build has passed.
func pushLine(t *testing.T, n *testcluster.Node, addr, dir string, wantComplete bool, flags ...string) api.PushResult {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, "line"), []byte(rand.Text()), 0o644))
	stdout, stderr, code := cli(t, []string{"NARWHAL_ADDR=" + addr, "NARWHAL_TOKEN=" + n.Token},
		append([]string{"push", "-C", dir, "--repo", "acme/api", "--detach", "--json"}, flags...)...)
	var pushed api.PushResult
	if code != 0 || json.Unmarshal([]byte(stdout), &pushed) != nil {
		t.Fatalf("push: exit status %d, %s%s", code, stdout, stderr)
	}
	if complete := pushed.Size > 4<<10; complete != wantComplete {
		t.Fatalf("uploaded %d bytes; want a complete bundle: %v", pushed.Size, wantComplete)
	}
	wantStatus(t, awaitEnd(t, nodeClient(t, n), pushed.Build.ID), fsm.Passed)
	return pushed
}

// interceptingProxy forwards requests to a node, after it has passed them to intercept.
func interceptingProxy(t *testing.T, n *testcluster.Node, intercept func(*http.Request)) string {
	t.Helper()
	target, err := url.Parse(n.API)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		intercept(r)
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestPushFallsBackToCompleteBundle(t *testing.T) {
	t.Parallel()
	n, dir := cluster(t, testcluster.Options{Nodes: 1}).Nodes[0], checkoutWithLargeFile(t).Dir
	pushLine(t, n, n.API, dir, true)
	pushLine(t, n, n.API, dir, false)
	pushLine(t, n, n.API, dir, true, "--full")

	oldNode := interceptingProxy(t, n, func(r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, "/push/bases", "/push/unknown", 1)
	})
	pushLine(t, n, oldNode, dir, true)

	evicting := interceptingProxy(t, n, func(r *http.Request) {
		for _, digest := range r.URL.Query()["base"] {
			if err := os.Remove(filepath.Join(n.Dir, "bundles", digest+".bundle")); err != nil {
				t.Error(err)
			}
		}
	})
	pushLine(t, n, evicting, dir, true)
	pushLine(t, n, n.API, dir, false)
}

// TestFirstPushBuildsOnTheRemote also retries the build without the remote and without the node that accepted it.
func TestFirstPushBuildsOnTheRemote(t *testing.T) {
	t.Parallel()
	tc, remote := cluster(t, testcluster.Options{Args: fastFlags}), checkoutWithLargeFile(t)
	n := follower(t, tc)
	c := nodeClient(t, n)
	dev := &testcluster.Repository{Dir: filepath.Join(t.TempDir(), "clone")}
	_, err := remote.Git("clone", "--quiet", remote.Dir, dev.Dir)
	must(t, err)
	_, err = dev.Commit("never pushed", map[string]string{"note": "1"})
	must(t, err)
	_, err = c.AddRepo(deadline(t, waitTimeout), api.NewRepo{Name: "acme/api", CloneURL: remote.URL()})
	must(t, err)

	first := pushLine(t, n, n.API, dev.Dir, false)
	must(t, os.RemoveAll(remote.Dir))
	pushLine(t, n, n.API, dev.Dir, false)
	must(t, leader(t, tc).Kill())
	retry, err := c.RetryBuild(deadline(t, waitTimeout), first.Build.ID, client.NewKey())
	must(t, err)
	wantStatus(t, awaitEnd(t, c, retry.ID), fsm.Passed)

	_, err = c.AddRepo(deadline(t, waitTimeout), api.NewRepo{Name: "acme/unreadable", CloneURL: remote.URL() + "-missing"})
	must(t, err)
	pushLine(t, n, n.API, dev.Dir, true, "--repo", "acme/unreadable")
}

// TestPushOutlivesItsBase retries an incremental push after the build that uploaded its base is deleted: first without
// the node that accepted both, and then on a new node that has only a backup.
func TestPushOutlivesItsBase(t *testing.T) {
	t.Parallel()
	tc, dir := cluster(t, testcluster.Options{Args: fastFlags}), checkoutWithLargeFile(t).Dir
	n := follower(t, tc)
	first := pushLine(t, n, n.API, dir, true)
	second := pushLine(t, n, n.API, dir, false)
	must(t, tc.Run(deadline(t, waitTimeout), "config", "set", "keep-builds", "1", "--addr", n.API, "--data-dir", n.Dir))
	retention := deadline(t, time.Minute+waitTimeout) // a build is kept for at least a minute
	must(t, testcluster.Await(retention, "the first build to be deleted", func(ctx context.Context) (bool, error) {
		_, err := nodeClient(t, n).Build(ctx, first.Build.ID)
		p, ok := errors.AsType[*api.Problem](err)
		return ok && p.Code == api.CodeNotFound, err
	}))
	saved, passphraseFile := saveSnapshot(t, n, "--with-files")
	retry := func(n *testcluster.Node) {
		t.Helper()
		c := nodeClient(t, n)
		b, err := c.RetryBuild(deadline(t, waitTimeout), second.Build.ID, client.NewKey())
		must(t, err)
		wantStatus(t, awaitEnd(t, c, b.ID), fsm.Passed)
	}

	must(t, leader(t, tc).Kill())
	for _, n := range tc.Nodes {
		mirrors, err := filepath.Glob(filepath.Join(n.Dir, "mirrors", "[^.]*"))
		for _, mirror := range mirrors {
			err = errors.Join(err, os.RemoveAll(mirror))
		}
		must(t, err)
	}
	retry(n)

	for _, n := range tc.Nodes {
		if n.Running() {
			must(t, n.Kill())
		}
	}
	restored := tc.NewNode(fastFlags...)
	must(t, tc.Run(deadline(t, waitTimeout), "snapshot", "restore", saved, "--passphrase-file", passphraseFile,
		"--data-dir", restored.Dir, "--yes"))
	must(t, restored.Start(deadline(t, waitTimeout)))
	retry(restored)
	pushLine(t, restored, restored.API, dir, false)
}
