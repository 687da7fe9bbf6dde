package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestTokens creates tokens on one node and uses them on others. Each token must allow only what its role allows,
// and its name must be recorded with its actions. Revoking a token must end its sessions on every node, including
// one that has no copy of the state.
func TestTokens(t *testing.T) {
	tc := sharedCluster(t)
	stateless := tc.Nodes[3]
	r := repository(t)
	sha := commit(t, r, smallJob+"steps: [{name: say, command: echo hello}]\n")
	createToken := func(args ...string) string {
		out, stderr, code := cli(t, []string{"NARWHAL_ADDR=" + tc.Nodes[0].API, "NARWHAL_TOKEN=" + tc.Nodes[0].Token},
			append([]string{"token", "create"}, args...)...)
		if code != 0 || strings.Contains(stderr, strings.TrimSpace(out)) {
			t.Fatalf("narwhal token create %q: exit status %d: %s", args, code, stderr)
		}
		return strings.TrimSpace(out)
	}
	clientWith := func(n *testcluster.Node, token string) *client.Client {
		c, err := client.New(client.Config{Addrs: []string{n.API}, Token: token})
		must(t, err)
		return c
	}
	wantForbidden := func(err error, detail string) {
		t.Helper()
		var p *api.Problem
		if !errors.As(err, &p) || p.Status != http.StatusForbidden || p.Code != api.CodeForbidden ||
			!strings.Contains(p.Detail, detail) {
			t.Errorf("error = %v, want 403 with %q", err, detail)
		}
	}
	ctx := deadline(t, waitTimeout)

	ci, watcher := createToken("ci", "--role", "developer", "--repo", r.Name), createToken("watcher")
	_, err := createBuild(ctx, clientWith(tc.Nodes[1], ci), r, sha, client.NewKey())
	wantForbidden(err, "clone_url") // only an unrestricted token may register a clone URL
	awaitEnd(t, anyNode(t, tc), trigger(t, anyNode(t, tc), r, sha).ID)
	b := trigger(t, clientWith(tc.Nodes[1], ci), r, sha)
	wantStatus(t, awaitEnd(t, clientWith(stateless, watcher), b.ID), fsm.Passed)
	await(t, "a lagging node to show who started the build", func(ctx context.Context) (bool, error) {
		timeline, err := clientWith(tc.Nodes[2], watcher).Timeline(ctx, b.ID)
		return err == nil && timeline.Moments[0].By == "ci", errors.Join(fmt.Errorf("timeline = %+v", timeline.Moments), err)
	})
	_, err = clientWith(stateless, watcher).CancelBuild(ctx, b.ID)
	wantForbidden(err, "role developer")
	_, err = clientWith(tc.Nodes[1], ci).CreateBuild(ctx,
		api.NewBuild{Repo: "other/one", CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
	wantForbidden(err, r.Name)
	_, err = clientWith(tc.Nodes[1], ci).Nodes(ctx)
	wantForbidden(err, "whole cluster")

	session := signIn(t, tc.Nodes[1], watcher)
	for _, n := range tc.Nodes {
		await(t, "the session to be valid at "+n.Name, func(context.Context) (bool, error) {
			status := buildsPageStatus(t, n, session)
			return status == http.StatusOK, fmt.Errorf("status %d", status)
		})
	}
	var streams []io.ReadCloser
	for _, n := range tc.Nodes {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.API+"/api/v1/builds/events", nil)
		must(t, err)
		req.Header.Set("Authorization", "Bearer "+watcher)
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		defer resp.Body.Close()
		streams = append(streams, resp.Body)
	}
	must(t, clientWith(tc.Nodes[2], tc.Nodes[2].Token).RevokeToken(ctx, "watcher"))
	for i, s := range streams {
		if _, err := io.Copy(io.Discard, s); err != nil {
			t.Errorf("%s did not close the stream of a revoked token: %v", tc.Nodes[i].Name, err)
		}
	}
	for _, n := range tc.Nodes {
		await(t, "the session to end at "+n.Name, func(context.Context) (bool, error) {
			return buildsPageStatus(t, n, session) == http.StatusUnauthorized, nil
		})
	}
	out, _, _ := cli(t, []string{"NARWHAL_ADDR=" + tc.Nodes[0].API, "NARWHAL_TOKEN=" + tc.Nodes[0].Token}, "audit")
	if !strings.Contains(out, "token_revoked") || strings.Contains(out, watcher) {
		t.Errorf("audit log: %s", out)
	}
}

// signIn signs in with a token as a browser would, and returns the session cookie.
func signIn(t *testing.T, n *testcluster.Node, token string) string {
	t.Helper()
	resp := request(t, http.MethodPost, n.API+"/login", url.Values{"token": {token}}.Encode(), "Content-Type",
		"application/x-www-form-urlencoded", "Sec-Fetch-Site", "same-origin")
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	if cookie == "" {
		t.Fatalf("no session at %s: %s", n.Name, resp.Status)
	}
	return cookie
}

// buildsPageStatus requests the builds page with a session cookie, and returns the HTTP status.
func buildsPageStatus(t *testing.T, n *testcluster.Node, cookie string) (status int) {
	t.Helper()
	return request(t, http.MethodGet, n.API+"/", "", "Cookie", cookie, "Accept", "text/html").StatusCode
}

// request sends a request without following redirects. It discards the response body.
func request(t *testing.T, method, target, body string, headers ...string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(deadline(t, waitTimeout), method, target, strings.NewReader(body))
	must(t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	must(t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	must(t, errors.Join(err, resp.Body.Close()))
	return resp
}
