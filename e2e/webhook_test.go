package e2e

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const webhookSecret = "a secret of the forge and narwhal"

// forge is a git HTTP server. Its helpers create webhooks in GitHub's format.
type forge struct {
	url  string // the server's URL
	host string
	root string // the directory of the repositories
}

func newForge(t *testing.T) *forge {
	t.Helper()
	return newForgeWithMiddleware(t, func(next http.Handler) http.Handler { return next })
}

// newForgeWithMiddleware is newForge with middleware in front of the git handler.
func newForgeWithMiddleware(t *testing.T, middleware func(next http.Handler) http.Handler) *forge {
	t.Helper()
	path, err := exec.Command("git", "--exec-path").Output()
	must(t, err)
	f := &forge{root: t.TempDir()}
	server := httptest.NewServer(middleware(&cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(string(path)), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + f.root, "GIT_HTTP_EXPORT_ALL=1", "GIT_CONFIG_NOSYSTEM=1"},
	}))
	t.Cleanup(server.Close)
	f.url, f.host = server.URL, strings.TrimPrefix(server.URL, "http://")
	return f
}

// repository creates a repository on the forge.
func (f *forge) repository(t *testing.T, name string) *testcluster.Repository {
	t.Helper()
	r, err := testcluster.NewRepository(filepath.Join(f.root, name+".git"), name)
	must(t, err)
	return r
}

// pushBody returns the webhook body for a push to main.
func (f *forge) pushBody(t *testing.T, r *testcluster.Repository, sha string) []byte {
	return pushPayload(t, r.Name, f.url+"/"+r.Name+".git", "main", sha)
}

// pushPayload returns the webhook body for a push to a branch.
func pushPayload(t *testing.T, repo, clone, branch, sha string) []byte {
	t.Helper()
	body, err := json.Marshal(map[string]any{
		"ref": "refs/heads/" + branch, "after": sha,
		"head_commit": map[string]any{"id": sha, "message": "a commit", "author": map[string]string{"name": "Otter"}},
		"repository":  map[string]string{"full_name": repo, "clone_url": clone},
	})
	must(t, err)
	return body
}

// deletionPayload returns the webhook body for the deletion of a branch whose head was sha.
func deletionPayload(t *testing.T, repo, clone, branch, sha string) []byte {
	t.Helper()
	body, err := json.Marshal(map[string]any{
		"ref": "refs/heads/" + branch, "before": sha, "after": strings.Repeat("0", 40), "deleted": true, "head_commit": nil,
		"repository": map[string]string{"full_name": repo, "clone_url": clone},
	})
	must(t, err)
	return body
}

// scheduledBranches returns the branches that `narwhal schedules` lists, separated by spaces.
func scheduledBranches(t *testing.T, n *testcluster.Node, repo string) string {
	t.Helper()
	cmd := exec.CommandContext(deadline(t, waitTimeout), binary, "schedules", "--json", "--repo", repo)
	cmd.Env = append(os.Environ(), "NARWHAL_ADDR="+n.API, "NARWHAL_DATA_DIR="+n.Dir)
	text, err := cmd.Output()
	must(t, err)
	var list struct{ Schedules []api.Schedule }
	must(t, json.Unmarshal(text, &list))
	var branches []string
	for _, s := range list.Schedules {
		branches = append(branches, s.Branch)
	}
	return strings.Join(branches, " ")
}

// webhookResponse is a node's response to a webhook.
type webhookResponse struct {
	code   int
	Build  fsm.BuildID
	Known  bool
	Detail string
}

// sendWebhook posts a webhook with the given headers to a node.
func sendWebhook(ctx context.Context, n *testcluster.Node, path string, body []byte, header map[string]string) (webhookResponse, error) {
	var result webhookResponse
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.API+path, bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	req.Header.Set("Content-Type", "application/json")
	for key, value := range header {
		req.Header.Set(key, value)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return result, err
	}
	defer func() { _ = resp.Body.Close() }()
	result.code = resp.StatusCode
	return result, json.NewDecoder(resp.Body).Decode(&result)
}

// signedHeaders returns the headers of a GitHub push webhook, signed with key.
func signedHeaders(id, key string, body []byte) map[string]string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write(body)
	return map[string]string{
		"X-GitHub-Event": "push", "X-GitHub-Delivery": id, "X-Hub-Signature-256": "sha256=" + hex.EncodeToString(mac.Sum(nil)),
	}
}

func TestWebhooks(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	file := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(file, []byte(webhookSecret+"\n"), 0o600))
	tc := cluster(t, testcluster.Options{Protocol: "file,http", Args: []string{"--webhook-secret-file", file, "--github-host", f.host}})
	t.Run("GitHub", func(t *testing.T) { gitHubPush(t, tc, f) })
	t.Run("deleted branch", func(t *testing.T) { deletedBranch(t, tc, f) })
	t.Run("commit", func(t *testing.T) { commitHook(t, tc) })
	t.Run("no token", func(t *testing.T) { noToken(t, tc) })
}

// gitHubPush sends a push to a follower, first with invalid signatures and then with a valid one. It then redelivers
// the push in each way that forges do.
func gitHubPush(t *testing.T, tc *testcluster.Cluster, f *forge) {
	ctx := deadline(t, waitTimeout)
	n, ran := follower(t, tc), newLedger(t)
	r := f.repository(t, "acme/api")
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo $NARWHAL_EVENT $NARWHAL_BRANCH >> LEDGER}]\n"))
	body := f.pushBody(t, r, sha)

	other := f.pushBody(t, r, strings.Repeat("ab", 20))
	for _, tt := range []struct {
		name   string
		header map[string]string
		code   int
	}{
		{"the wrong secret", signedHeaders("d1", "a guess", body), http.StatusForbidden},
		{"another body's signature", signedHeaders("d1", webhookSecret, other), http.StatusForbidden},
		{"no signature", map[string]string{"X-GitHub-Event": "push", "X-GitHub-Delivery": "d1"}, http.StatusUnauthorized},
		{
			"a token instead of a signature",
			map[string]string{"X-GitHub-Event": "push", "Authorization": "Bearer " + n.Token},
			http.StatusUnauthorized,
		},
	} {
		if resp, err := sendWebhook(ctx, n, "/hooks/github", body, tt.header); err != nil || resp.code != tt.code {
			t.Errorf("webhook with %s: response %+v, %v; want %d", tt.name, resp, err, tt.code)
		}
	}
	if builds := buildsAtLeader(t, tc); len(builds) != 0 {
		t.Fatalf("forged webhooks created the builds %v", builds)
	}

	first, err := sendWebhook(ctx, n, "/hooks/github", body, signedHeaders("d1", webhookSecret, body))
	must(t, err)
	if first.code != http.StatusAccepted || first.Build == 0 || first.Known {
		t.Fatalf("signed webhook: response %+v", first)
	}
	// Redeliver to all nodes while the build may be running, with the same and with new delivery IDs.
	var replays errgroup.Group
	for i := range 9 {
		replays.Go(func() error {
			resp, err := sendWebhook(ctx, tc.Nodes[i%3], "/hooks/github", body,
				signedHeaders(fmt.Sprintf("d%d", i/3+1), webhookSecret, body))
			if err == nil && (resp.code != http.StatusAccepted || resp.Build != first.Build || !resp.Known) {
				err = fmt.Errorf("redelivery: response %+v, the first was %+v", resp, first)
			}
			return err
		})
	}
	must(t, replays.Wait())
	b := awaitEnd(t, anyNode(t, tc), first.Build)
	wantStatus(t, b, fsm.Passed)
	if b.Repo != r.Name || b.SHA != sha || b.Event != fsm.EventPush || b.Author != "Otter" {
		t.Errorf("the build has repo %s, commit %s, author %s, event %s", b.Repo, b.SHA, b.Author, b.Event)
	}
	late, err := sendWebhook(ctx, n, "/hooks/github", body, signedHeaders("d99", webhookSecret, body)) // after the build has ended
	must(t, err)
	if builds := buildsAtLeader(t, tc); late.Build != first.Build || len(builds) != 1 {
		t.Errorf("late redelivery: response %+v; builds = %v", late, builds)
	}
	if got := ran.lines(t); len(got) != 1 || got[0] != "push main" {
		t.Errorf("the step wrote %q", got)
	}
}

// deletedBranch deletes a branch that has a schedule. It then pushes the branch again and redelivers the deletion,
// which must have no effect.
func deletedBranch(t *testing.T, tc *testcluster.Cluster, f *forge) {
	ctx := deadline(t, waitTimeout)
	n, r := follower(t, tc), f.repository(t, "acme/nightly")
	clone := f.url + "/" + r.Name + ".git"
	const file = smallJob + "schedule: [{cron: 0 3 1 1 *, branch: nightly}, {cron: 0 4 1 1 *, branch: main}]\nsteps: [{command: echo %s}]\n"
	push := func(branch, text string) (sha string) {
		t.Helper()
		sha = commit(t, r, fmt.Sprintf(file, text))
		_, err := r.Git("branch", "-f", "nightly")
		must(t, err)
		body := pushPayload(t, r.Name, clone, branch, sha)
		resp, err := sendWebhook(ctx, n, "/hooks/github", body, signedHeaders("push-"+sha, webhookSecret, body))
		if err != nil || resp.code != http.StatusAccepted {
			t.Fatalf("push to %s: response %+v, %v", branch, resp, err)
		}
		wantStatus(t, awaitEnd(t, anyNode(t, tc), resp.Build), fsm.Passed)
		return sha
	}
	push("main", "main")
	head := push("nightly", "one")
	if got := scheduledBranches(t, leader(t, tc), r.Name); got != "main nightly" {
		t.Fatalf("scheduled branches = %q", got)
	}
	body := deletionPayload(t, r.Name, clone, "nightly", head)
	for _, header := range []map[string]string{signedHeaders("gone", "a guess", body), {"X-GitHub-Event": "push"}} {
		if resp, err := sendWebhook(ctx, n, "/hooks/github", body, header); err != nil || resp.code/100 != 4 {
			t.Errorf("forged deletion: response %+v, %v", resp, err)
		}
	}
	if got := scheduledBranches(t, leader(t, tc), r.Name); got != "main nightly" {
		t.Fatalf("scheduled branches after a forged deletion = %q", got)
	}
	sendDeletion := func() {
		t.Helper()
		resp, err := sendWebhook(ctx, n, "/hooks/github", body, signedHeaders("gone", webhookSecret, body))
		if err != nil || resp.code != http.StatusAccepted {
			t.Fatalf("deletion: response %+v, %v", resp, err)
		}
	}
	sendDeletion()
	if got := scheduledBranches(t, leader(t, tc), r.Name); got != "main" {
		t.Errorf("scheduled branches after the deletion = %q", got)
	}
	awaitSchedulesDropped(t, tc, r.Name, "nightly")
	push("nightly", "two")
	sendDeletion()
	if got := scheduledBranches(t, leader(t, tc), r.Name); got != "main nightly" {
		t.Errorf("scheduled branches after an outdated deletion = %q", got)
	}
}

// awaitSchedulesDropped waits until the audit log records that a webhook dropped the branch's schedules.
func awaitSchedulesDropped(t *testing.T, tc *testcluster.Cluster, repo, branch string) {
	t.Helper()
	await(t, "the webhook in the audit log", func(ctx context.Context) (bool, error) {
		audit, err := anyNode(t, tc).Audit(ctx, 0, 100)
		for _, d := range audit.Deeds {
			if d.Did == fsm.AuditSchedulesDropped && d.Repo == repo && d.On == branch && d.By == fsm.ByWebhook {
				return true, nil
			}
		}
		return false, errors.Join(err, fmt.Errorf("no event for the schedules of %s: %+v", branch, audit.Deeds))
	})
}

// commitHook posts a commit to /commit, the route of the original narwhal agent, once with a token and once with a
// signature.
func commitHook(t *testing.T, tc *testcluster.Cluster) {
	ctx := deadline(t, waitTimeout)
	n, r, ran := follower(t, tc), repository(t), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo run >> LEDGER}]\n"))
	body, err := json.Marshal(map[string]string{"repo": r.Name, "clone_url": r.URL(), "commit": sha, "ref": "main"})
	must(t, err)
	for name, header := range map[string]map[string]string{"nothing": {}, "a wrong token": {"Authorization": "Bearer nwa_wrong"}} {
		if resp, err := sendWebhook(ctx, n, "/commit", body, header); err != nil || resp.code != http.StatusUnauthorized {
			t.Errorf("commit with %s: response %+v, %v", name, resp, err)
		}
	}
	first, err := sendWebhook(ctx, n, "/commit", body, map[string]string{"Authorization": "Bearer " + n.Token})
	must(t, err)
	if first.code != http.StatusAccepted || first.Build == 0 {
		t.Fatalf("commit with a token: response %+v", first)
	}
	signed := signedHeaders("", webhookSecret, body)
	delete(signed, "X-GitHub-Event")
	again, err := sendWebhook(ctx, leader(t, tc), "/commit", body, signed)
	must(t, err)
	if again.code != http.StatusAccepted || again.Build != first.Build || !again.Known {
		t.Errorf("the same commit with a signature: response %+v, the first was %+v", again, first)
	}
	wantStatus(t, awaitEnd(t, anyNode(t, tc), first.Build), fsm.Passed)
	if n := ran.count(t, "run"); n != 1 {
		t.Errorf("the step ran %d times", n)
	}
}

// noToken checks that every node rejects requests without a valid token, even on loopback.
func noToken(t *testing.T, tc *testcluster.Cluster) {
	status := func(n *testcluster.Node, method, path, token string) int {
		t.Helper()
		req, err := http.NewRequestWithContext(deadline(t, waitTimeout), method, n.API+path, nil)
		must(t, err)
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		_, err = io.Copy(io.Discard, resp.Body)
		must(t, err)
		must(t, resp.Body.Close())
		return resp.StatusCode
	}
	leaderNode := leader(t, tc)
	for _, n := range tc.Nodes {
		for _, path := range []string{
			"GET /", "GET /builds/1", "GET /metrics", "GET /api/v1/builds", "GET /api/v1/builds/1", "GET /api/v1/builds/1/events",
			"GET /api/v1/jobs", "GET /api/v1/jobs/1.1/logs", "GET /api/v1/jobs/1.1/logs/stream", "GET /api/v1/nodes",
			"GET /api/v1/status",
			"GET /api/v1/hooks", "GET /api/v1/hooks/0123456789ABCDEF", "POST /api/v1/hooks/0123456789ABCDEF/replay",
			"POST /api/v1/builds", "POST /api/v1/builds/1/cancel", "POST /api/v1/builds/1/retry", "POST /api/v1/push",
			"POST /api/v1/nodes/" + string(leaderNode.ID) + "/drain", "POST /api/v1/leave",
		} {
			method, path, _ := strings.Cut(path, " ")
			for _, token := range []string{"", "nwa_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"} {
				if code := status(n, method, path, token); code != http.StatusUnauthorized {
					t.Errorf("%s: %s %s with token %q: status %d", n.Name, method, path, token, code)
				}
			}
		}
		if code := status(n, "GET", "/healthz", ""); code != http.StatusOK {
			t.Errorf("%s: GET /healthz: status %d", n.Name, code)
		}
		if code := status(n, "GET", "/api/v1/nodes", n.Token); code != http.StatusOK {
			t.Errorf("%s: GET /api/v1/nodes with a valid token: status %d", n.Name, code)
		}
	}
	settle(t, tc)
}
