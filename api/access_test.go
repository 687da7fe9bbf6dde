package api_test

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// A route that is missing from access.go rejects every caller. The OpenAPI document must also give the role of each
// operation.
func TestEveryRouteHasAnAccessRule(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	if list := n.Server.UnlistedRoutes(); len(list) > 0 {
		t.Errorf("api/access.go has no rule for %s", strings.Join(list, ", "))
	}
	for path, methods := range readDocument(t, n).Paths {
		for method, op := range methods {
			if op.Role == "" || strings.Contains(op.Role, "nobody") {
				t.Errorf("the OpenAPI document has no valid role for %s %s: %q", method, path, op.Role)
			}
		}
	}
	n.Server.HandlePage("GET /new", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	n.Call("GET", "/new", "").WantProblem(403, api.CodeForbidden)
	if list := n.Server.UnlistedRoutes(); len(list) != 1 {
		t.Errorf("unlisted routes %q, want exactly the new one", list)
	}
}

// token creates an API token in the state and returns its Authorization header.
func token(w *apitest.World, name string, role fsm.Role, repos ...string) []string {
	w.T.Helper()
	text, digest := w.Nodes["a"].Auth.NewToken(access.Caller{}, "")
	w.Must(fsm.Command{
		AddGrant: &fsm.AddAPIToken{Grant: fsm.APIToken{Digest: digest, Name: name, Role: role, Repos: repos, By: "admin"}},
	})
	return []string{"Authorization", "Bearer " + text}
}

// addPlannedBuild adds a build of repo that is planned with one job.
func addPlannedBuild(w *apitest.World, repo string) fsm.BuildID {
	w.T.Helper()
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: repo + strconv.FormatUint(w.Index, 10), Commit: fsm.Commit{
		Repo: repo, CloneURL: "https://example.org/" + repo, SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush,
	}}}).Build
	w.Plan(id, "test")
	return id
}

// TestRoles calls every documented operation with a token of each role. Exactly the roles in x-role must be allowed,
// and a denial must name the required role.
func TestRoles(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	n := w.Nodes["a"]
	roles := map[fsm.Role][]string{}
	for _, role := range fsm.Roles {
		roles[role] = token(w, string(role)+"-1", role)
	}
	requests := 0
	for path, methods := range readDocument(t, n).Paths {
		for method, op := range methods {
			if strings.HasSuffix(path, "/events") || strings.HasSuffix(path, "/stream") || path == "/api/v1/leave" ||
				path == "/api/v1/nodes/{id}/crash" {
				continue // streams never end, and the other two stop the node
			}
			for role, auth := range roles {
				resp := n.CallWithoutToken(strings.ToUpper(method), fillPath(path), "", auth...)
				allowed := strings.Contains(op.Role, string(role)) || op.Role == "no token"
				if path == "/hooks/github-app" { // it needs the App's signature, for which no token is a substitute
					resp.WantProblem(401, api.CodeUnauthorized)
				} else if denied := resp.Status == 403 || resp.Status == 401; denied == allowed {
					t.Errorf("%s %s as %s: status %d, but x-role is %s", method, path, role, resp.Status, op.Role)
				} else if denied && !strings.Contains(resp.Body, "this requires the role") {
					t.Errorf("%s %s as %s: %s", method, path, role, resp.Body)
				}
				requests++
			}
		}
	}
	for role, auth := range roles {
		if resp := n.CallWithoutToken("GET", "/debug/pprof/heap", "", auth...); resp.Status == 200 != (role == fsm.RoleAdmin) {
			t.Errorf("heap profile as %s: status %d", role, resp.Status)
		}
	}
	if requests < 100 {
		t.Errorf("only %d requests were made", requests)
	}
}

// TestScope uses a token that is scoped to one owner. Other repositories must be invisible in lists, in pages and by
// job ID, and writes to them must fail.
func TestScope(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	inScope, outOfScope := addPlannedBuild(w, "acme/api"), addPlannedBuild(w, "other/secret")
	w.Must(fsm.Command{
		SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: "other/secret", Name: "HIDDEN_NAME", Sealed: []byte("x")}},
	})
	auth := token(w, "acme", fsm.RoleAdmin, "acme/*")
	for _, n := range []*apitest.Node{w.Nodes["a"], w.Nodes["b"]} {
		for _, path := range []string{
			"/api/v1/builds", "/api/v1/jobs", "/api/v1/secrets", "/api/v1/schedules", "/", "/cc.xml",
		} {
			if resp := n.CallWithoutToken("GET", path, "", auth...).Want(200); strings.Contains(resp.Body, "other") ||
				strings.Contains(resp.Body, "HIDDEN") {
				t.Errorf("%s leaks another repository: %s", path, resp.Body)
			}
		}
		for _, path := range []string{
			"/api/v1/builds/@", "/api/v1/builds/@/timeline", "/api/v1/builds/@/tests", "/api/v1/builds/@/events",
			"/api/v1/jobs/@.1", "/api/v1/jobs/@.1/logs", "/api/v1/jobs/@.1/why", "/builds/@", "/jobs/@.1/log",
		} {
			n.CallWithoutToken("GET", strings.Replace(path, "@", itoa(outOfScope), 1), "", auth...).Want(404)
			if strings.Contains(path, "/builds/@") && !strings.HasSuffix(path, "events") {
				n.CallWithoutToken("GET", strings.Replace(path, "@", itoa(inScope), 1), "", auth...).Want(200)
			}
		}
	}
	n := w.Nodes["a"]
	n.CallWithoutToken("POST", "/api/v1/builds/"+itoa(outOfScope)+"/cancel", "", auth...).Want(404)
	n.CallWithoutToken("POST", "/api/v1/builds/"+itoa(outOfScope)+"/retry", "", auth...).Want(404)
	body := `{"repo": "other/secret", "clone_url": "https://example.org/x", "sha": "` + sha + `"}`
	n.CallWithoutToken("POST", "/api/v1/builds", body, auth...).WantProblem(403, api.CodeForbidden)
	for url, status := range map[string]int{
		"https://example.org/other/secret.git": 403, "https://example.org/x/acme/api": 403,
		"https://example.org/acme/api.git": 201, "https://example.org/Acme/api": 201,
	} {
		n.CallWithoutToken("POST", "/api/v1/builds", `{"repo": "acme/api", "clone_url": "`+url+`", "sha": "`+sha+`"}`, auth...).
			Want(status)
	}
	n.CallWithoutToken("POST", "/api/v1/push?repo=other/secret&sha="+sha, bundle, auth...).WantProblem(403, api.CodeForbidden)
	for _, repo := range []string{"", "other/secret"} {
		n.CallWithoutToken("PUT", "/api/v1/secrets/TOKEN?repo="+repo, `{"value": "x"}`, auth...).WantProblem(403, api.CodeForbidden)
		n.CallWithoutToken("DELETE", "/api/v1/secrets/HIDDEN_NAME?repo="+repo, "", auth...).WantProblem(403, api.CodeForbidden)
	}
	n.CallWithoutToken("PUT", "/api/v1/secrets/TOKEN?repo=acme/api", `{"value": "x"}`, auth...).Want(204)
	n.CallWithoutToken("GET", "/api/v1/nodes", "", auth...).WantProblem(403, api.CodeForbidden)
	n.CallWithoutToken("POST", "/api/v1/tokens", `{"name": "more", "role": "admin"}`, auth...).WantProblem(403, api.CodeForbidden)
}

// With PublicRead, anonymous callers can read the builds and logs of public repositories and nothing else. Responses
// must not contain node addresses.
func TestPublicRead(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"oss/*"} }, "a", "b")
	public, hidden := addPlannedBuild(w, "oss/tool"), addPlannedBuild(w, "acme/api")
	id := job(public, 1)
	w.Assign(id, "a")
	w.Start(id)
	w.Nodes["a"].Logs.Write(t, id, 1, "hello")
	n := w.Nodes["b"]
	for _, path := range []string{
		"/", "/builds/@", "/jobs/@.1/log", "/api/v1/builds", "/api/v1/builds/@", "/api/v1/builds/@/timeline",
		"/api/v1/jobs", "/api/v1/jobs/@.1", "/api/v1/jobs/@.1/logs", "/badges/oss/tool.svg", "/cc.xml",
	} {
		resp := n.CallWithoutToken("GET", strings.Replace(path, "@", itoa(public), 1), "", "Accept", "text/html").Want(200)
		for _, secret := range []string{"acme", "127.0.0.1", "api_addr"} {
			if strings.Contains(resp.Body, secret) {
				t.Errorf("%s leaks %s to anonymous callers: %s", path, secret, resp.Body)
			}
		}
	}
	for _, path := range []string{"/builds/@", "/api/v1/builds/@", "/api/v1/jobs/@.1", "/api/v1/jobs/@.1/logs"} {
		n.CallWithoutToken("GET", strings.Replace(path, "@", itoa(hidden), 1), "").Want(404)
	}
	for _, path := range []string{
		"/api/v1/nodes", "/nodes", "/api/v1/status", "/api/v1/leader", "/api/v1/secrets", "/api/v1/hooks",
		"/api/v1/schedules", "/api/v1/audit", "/api/v1/tokens",
		"/api/v1/jobs/" + itoa(public) + ".1/artifacts/archive", "/metrics", "/api/v1/snapshot",
	} {
		n.CallWithoutToken("GET", path, "").Want(401)
	}
	for _, path := range []string{"/api/v1/builds/@/cancel", "/builds/@/cancel", "/api/v1/builds/@/retry"} {
		n.CallWithoutToken("POST", strings.Replace(path, "@", itoa(public), 1), "").Want(401)
	}
	// An invalid token is an error, not anonymous access.
	n.CallWithoutToken("GET", "/api/v1/builds", "", "Authorization", "Bearer nwa_wrong").WantProblem(401, api.CodeUnauthorized)
}

// A token for other repositories can still read public ones, but cannot write to them.
func TestPublicReadWithAToken(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"oss/*"} }, "a", "b")
	w.Nodes["b"].AppliesLog = false
	public, own, hidden := addPlannedBuild(w, "oss/tool"), addPlannedBuild(w, "acme/api"), addPlannedBuild(w, "other/app")
	auth := token(w, "ci", fsm.RoleDeveloper, "acme/*")
	for _, n := range []*apitest.Node{w.Nodes["a"], w.Nodes["b"]} {
		for id, want := range map[fsm.BuildID]int{public: 200, own: 200, hidden: 404} {
			n.CallWithoutToken("GET", "/api/v1/builds/"+itoa(id), "", auth...).Want(want)
		}
	}
	w.Nodes["a"].CallWithoutToken("POST", "/api/v1/builds/"+itoa(public)+"/cancel", "", auth...).Want(404)
	w.Nodes["a"].CallWithoutToken("POST", "/api/v1/builds/"+itoa(own)+"/cancel", "", auth...).Want(200)
}

// A browser whose session belongs to a revoked token is treated as anonymous, and can still read public
// repositories.
func TestPublicReadWithARevokedSession(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"oss/*"} }, "a")
	n := w.Nodes["a"]
	public, hidden := addPlannedBuild(w, "oss/tool"), addPlannedBuild(w, "acme/api")
	_, secret, _ := strings.Cut(token(w, "ci", fsm.RoleReader)[1], " ")
	resp := n.PostForm("", "/login", url.Values{"token": {secret}}, "Sec-Fetch-Site", "same-origin").Want(303)
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	n.CallWithoutToken("GET", "/builds/"+itoa(hidden), "", "Cookie", cookie).Want(200)
	n.Call("DELETE", "/api/v1/tokens/ci", "").Want(204)
	n.CallWithoutToken("GET", "/builds/"+itoa(public), "", "Cookie", cookie).Want(200)
	n.CallWithoutToken("GET", "/builds/"+itoa(hidden), "", "Cookie", cookie).Want(404)
	n.CallWithoutToken("GET", "/nodes", "", "Cookie", cookie).Want(401)
}

// TestTokenLifecycle creates a token, repeats the request, and revokes the token. Other nodes must accept the new
// token, including a node without the Raft log.
func TestTokenLifecycle(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	w.Nodes["c"].AppliesLog = false
	n := w.Nodes["a"]
	body := `{"name": "ci", "role": "reader", "repos": ["acme/*"], "expires_in": "1h"}`
	var created, again api.CreatedToken
	n.Call("POST", "/api/v1/tokens", body, "Idempotency-Key", "k").Want(201).Decode(&created)
	n.Call("POST", "/api/v1/tokens", body, "Idempotency-Key", "k").Want(201).Decode(&again)
	if created.Secret != again.Secret || created.ID != again.ID ||
		!strings.HasPrefix(created.Secret, access.TokenPrefix) || created.By != "admin" || created.Expires.IsZero() {
		t.Errorf("created %+v, repeated request returned %+v", created, again)
	}
	n.Call("POST", "/api/v1/tokens", body).WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/tokens", strings.Replace(body, "reader", "admin", 1), "Idempotency-Key", "k").
		WantProblem(409, api.CodeConflict)
	for _, wrong := range []string{
		`{"name": "x", "role": "owner"}`, `{"name": "x/y", "role": "reader"}`,
		`{"name": "x", "role": "reader", "expires_in": "soon"}`, `{"name": "x", "role": "reader", "repos": ["*"]}`,
	} {
		n.Call("POST", "/api/v1/tokens", wrong).WantProblem(422, api.CodeInvalid)
	}
	if resp := n.Call("GET", "/api/v1/tokens", "").Want(200); strings.Contains(resp.Body, created.Secret) ||
		!strings.Contains(resp.Body, created.ID) {
		t.Errorf("token list must have the ID but not the secret: %s", resp.Body)
	}
	auth := []string{"Authorization", "Bearer " + created.Secret}
	for _, id := range []fsm.NodeID{"a", "b", "c"} {
		w.Nodes[id].CallWithoutToken("GET", "/api/v1/builds", "", auth...).Want(200)
	}
	n.Call("DELETE", "/api/v1/tokens/ci", "").Want(204)
	n.Call("DELETE", "/api/v1/tokens/ci", "").WantProblem(404, api.CodeNotFound)
	for _, id := range []fsm.NodeID{"a", "b"} {
		w.Nodes[id].CallWithoutToken("GET", "/api/v1/builds", "", auth...).WantProblem(401, api.CodeUnauthorized)
	}
}

// frozenClock stops the node's clock, so that rate limits do not depend on the speed of the machine.
func frozenClock(c *api.Config) {
	now := time.Now()
	c.Now = func() time.Time { return now }
}

// Failed sign-ins block further attempts from the address, but not existing sessions.
func TestSignInIsRateLimited(t *testing.T) {
	n := newWorld(t, frozenClock, "a").Nodes["a"]
	cookie := n.SignIn()
	guess := func(token string) *apitest.Response {
		return n.PostForm("", "/login", url.Values{"token": {token}}, "Sec-Fetch-Site", "same-origin")
	}
	for range 10 {
		guess("nwa_guess").Want(403)
	}
	if resp := guess(n.Auth.Token()); resp.Status != 429 || resp.Header.Get("Retry-After") == "" {
		t.Errorf("after ten failures: status %d, header %v; want 429 with Retry-After", resp.Status, resp.Header)
	}
	n.CallWithoutToken("GET", "/", "", "Cookie", cookie).Want(200)
}

// The rate limit of one token does not affect other tokens.
func TestRateLimit(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { frozenClock(c); c.RateLimit = 5 }, "a")
	n := w.Nodes["a"]
	one, other := token(w, "one", fsm.RoleReader), token(w, "other", fsm.RoleReader)
	denied := 0
	for range 50 {
		if resp := n.CallWithoutToken("GET", "/api/v1/leader", "", one...); resp.Status == 429 {
			denied++
			resp.WantProblem(429, api.CodeTooMany)
			if resp.Header.Get("Retry-After") != "1" {
				t.Errorf("Retry-After: %s", resp.Header.Get("Retry-After"))
			}
		}
	}
	if denied != 45 {
		t.Errorf("%d of 50 requests were denied, want 45", denied)
	}
	n.CallWithoutToken("GET", "/api/v1/leader", "", other...).Want(200)
	n.CallWithoutToken("GET", "/healthz", "").Want(200)
}
