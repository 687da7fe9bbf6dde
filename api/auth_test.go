package api_test

import (
	"net/http"
	"net/netip"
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

// document holds the parts of the OpenAPI document that tests check.
type document struct {
	OpenAPI string                          `json:"openapi"`
	Paths   map[string]map[string]operation `json:"paths"`
	raw     map[string]any
}

type operation struct {
	OperationID string                `json:"operationId"`
	Summary     string                `json:"summary"`
	Role        string                `json:"x-role"`
	Security    []map[string][]string `json:"security"`
	Responses   map[string]struct{}   `json:"responses"`
	Parameters  []struct {
		Name string `json:"name"`
		In   string `json:"in"`
	} `json:"parameters"`
}

func (o operation) has(param, in string) bool {
	for _, p := range o.Parameters {
		if p.Name == param && p.In == in {
			return true
		}
	}
	return false
}

func readDocument(t *testing.T, n *apitest.Node) document {
	t.Helper()
	resp := n.Call("GET", "/api/v1/openapi.json", "").Want(200)
	var d document
	resp.Decode(&d)
	resp.Decode(&d.raw)
	return d
}

// fillPath replaces path parameters with sample values.
func fillPath(path string) string {
	r := strings.NewReplacer("/builds/{id}", "/builds/1", "/jobs/{id}", "/jobs/1.0", "/nodes/{id}", "/nodes/a",
		"/hooks/{id}", "/hooks/0123456789ABCDEF")
	return r.Replace(path)
}

func TestEveryRouteRequiresAuth(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	n := w.Nodes["a"]
	open := map[string]bool{
		"/api/v1/ca": true, "/api/v1/sign-in": true,

		"/healthz": true, "/readyz": true, "/api/v1/health": true, "/hooks/github": true, "/hooks/gitlab": true,
		"/hooks/gitea": true, "/commit": true, "/narwhal.schema.json": true,
	}
	openIfIssuer := map[string]bool{"/.well-known/openid-configuration": true, "/.well-known/jwks.json": true}
	routes := [][2]string{
		{"GET", "/"}, {"GET", "/builds/1"}, {"GET", "/jobs/1.0/log"}, {"GET", "/nodes"}, {"POST", "/logout"},
		{"GET", "/jobs/1.0/log/heads"}, {"POST", "/builds/1/cancel"}, {"POST", "/builds/1/retry"},
		{"POST", "/jobs/1.1/approve"}, {"POST", "/jobs/1.1/reject"}, {"GET", "/api/v1/openapi.json"},
		{"GET", "/api/v1/openapi.yaml"}, {"GET", "/nothing/here"}, {"GET", "/node/v1/bundles/x"},
		{"GET", "/healthz/"}, {"GET", "/login/../metrics"}, {"GET", "/HEALTHZ"}, {"GET", "/docs"},
		{"GET", "/debug/pprof/heap"},
	}
	seen := 0
	for path, ops := range readDocument(t, n).Paths {
		for method, op := range ops {
			seen++
			if open[path] || openIfIssuer[path] {
				want := http.StatusOK
				if openIfIssuer[path] { // this cluster is not one
					want = http.StatusNotFound
				}
				n.CallWithoutToken(strings.ToUpper(method), path, "").Want(want)
				if len(op.Security) != 1 || len(op.Security[0]) != 0 {
					t.Errorf("%s is documented as requiring a token", path)
				}
				continue
			}
			routes = append(routes, [2]string{strings.ToUpper(method), fillPath(path)})
		}
	}
	if seen < 20 {
		t.Fatalf("the document has only %d operations", seen)
	}
	other, err := access.NewAuth([]byte("another secret of another cluster"), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	credentials := map[string][]string{
		"none":                    nil,
		"empty":                   {"Authorization", "Bearer "},
		"from another cluster":    {"Authorization", "Bearer " + other.Token()},
		"cut":                     {"Authorization", "Bearer " + n.Auth.Token()[:20]},
		"longer":                  {"Authorization", "Bearer " + n.Auth.Token() + "x"},
		"wrong scheme":            {"Authorization", "Basic " + n.Auth.Token()},
		"no scheme":               {"Authorization", n.Auth.Token()},
		"forged session":          {"Cookie", "narwhal_session=9999999999-x.AAAA"},
		"token as session cookie": {"Cookie", "narwhal_session=" + n.Auth.Token()},
	}
	for _, r := range routes {
		for name, headers := range credentials {
			for _, port := range []string{n.Public.URL, n.Private.URL} {
				if port == n.Private.URL && strings.HasPrefix(r[1], "/node/v1/") {
					continue // peer routes are protected by mutual TLS instead
				}
				req, err := http.NewRequestWithContext(t.Context(), r[0], port+r[1], nil)
				if err != nil {
					t.Fatal(err)
				}
				for i := 0; i < len(headers); i += 2 {
					req.Header.Set(headers[i], headers[i+1])
				}
				resp, err := apitest.Client.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				_ = resp.Body.Close()
				if resp.StatusCode != http.StatusUnauthorized {
					t.Errorf("%s %s with token %s: status %d", r[0], r[1], name, resp.StatusCode)
				}
			}
		}
	}
	if n.Left {
		t.Error("an unauthenticated request made the node leave")
	}
}

// Users whose sign-in link has expired can sign in with a token.
func TestSignInByToken(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	form := func(token string, headers ...string) *apitest.Response {
		return n.CallWithoutToken("POST", "/login", url.Values{"token": {token}}.Encode(),
			append([]string{"Content-Type", "application/x-www-form-urlencoded"}, headers...)...)
	}
	for _, wrong := range []string{"", "nwa_", n.Auth.Token() + "x", strings.Repeat("x", 8<<10)} {
		if resp := form(wrong).Want(403); resp.Header.Get("Set-Cookie") != "" {
			t.Errorf("token of %d bytes signed in", len(wrong))
		}
	}
	if resp := form(n.Auth.Token(), "Sec-Fetch-Site", "cross-site").Want(403); resp.Header.Get("Set-Cookie") != "" {
		t.Error("a cross-site form signed in")
	}
	cookie, _, _ := strings.Cut(form(n.Auth.Token(), "Sec-Fetch-Site", "same-origin").Want(303).Header.Get("Set-Cookie"), ";")
	n.CallWithoutToken("GET", "/", "", "Cookie", cookie).Want(200)
}

// After sign-in the browser returns to the requested page, but never to another site.
func TestSignInRedirectsBack(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	for back, want := range map[string]string{
		"": "/", "/builds/7": "/builds/7", "/?repo=acme%2Fapi&q=a+b": "/?repo=acme%2Fapi&q=a+b",
		"/repos/a%20b": "/repos/a%20b", "https://evil.example/": "/", "//evil.example/": "/", "/%2Fevil.example": "/",
		`/\evil.example`: "/", "/\t/evil.example": "/", "evil.example": "/", "javascript:alert(1)": "/",
		"https:evil.example": "/", "/" + strings.Repeat("x", 4<<10): "/",
	} {
		form := url.Values{"token": {n.Auth.Token()}, "back": {back}}.Encode()
		resp := n.CallWithoutToken("POST", "/login", form, "Content-Type", "application/x-www-form-urlencoded").Want(303)
		if got := resp.Header.Get("Location"); got != want {
			t.Errorf("back=%q redirects to %q, want %q", back, got, want)
		}
	}
}

// Behind a trusted proxy, failed sign-ins block only the client that made them, not every client of the proxy.
func TestSignInBehindAProxy(t *testing.T) {
	for name, trusted := range map[string]bool{"trusted": true, "untrusted": false} {
		w := newWorld(t, func(c *api.Config) {
			if trusted {
				c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8")}
			}
		}, "a")
		n := w.Nodes["a"]
		signIn := func(hops, token string) *apitest.Response {
			return n.CallWithoutToken("POST", "/login", url.Values{"token": {token}}.Encode(),
				"Content-Type", "application/x-www-form-urlencoded", "X-Forwarded-For", hops, "X-Forwarded-Proto", "https")
		}
		for i := range 10 { // the client can forge only the entries before those of the proxies
			signIn("198.51.100."+strconv.Itoa(i)+", 203.0.113.7, 10.0.0.1", "nwa_wrong").Want(403)
		}
		signIn("203.0.113.7, 10.0.0.1", n.Auth.Token()).Want(429)
		other := signIn("203.0.113.8, 10.0.0.1", n.Auth.Token())
		if got := other.Status == 303; got != trusted {
			t.Errorf("%s proxy: another client got status %d", name, other.Status)
		}
		if cookie := other.Header.Get("Set-Cookie"); trusted && !strings.Contains(cookie, "; Secure") {
			t.Errorf("cookie %q is not Secure over TLS", cookie)
		}
	}
}

func TestSignIn(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	link, err := url.Parse(n.Server.LoginURL())
	if err != nil {
		t.Fatal(err)
	}
	w.Nodes["b"].CallWithoutToken("GET", link.RequestURI(), "").Want(403) // a code is valid on one node only
	first := n.CallWithoutToken("GET", link.RequestURI(), "").Want(303)
	n.CallWithoutToken("GET", link.RequestURI(), "").Want(403) // a code works only once
	raw := first.Header.Get("Set-Cookie")
	for _, attr := range []string{"HttpOnly", "SameSite=Lax", "Path=/"} {
		if !strings.Contains(raw, attr) {
			t.Errorf("cookie %q lacks %s", raw, attr)
		}
	}
	cookie, _, _ := strings.Cut(raw, ";")
	for _, id := range []string{"a", "b"} { // a session is valid on every node
		if body := w.Nodes[fsmID(id)].CallWithoutToken("GET", "/", "", "Cookie", cookie).Want(200).Body; !strings.Contains(body,
			"narwhal push") {
			t.Errorf("node %s: %s", id, body)
		}
	}
	w.Nodes["b"].CallWithoutToken("GET", "/nodes", "", "Cookie", cookie).Want(200)
	for i := range cookie[len("narwhal_session="):] { // changing any byte must invalidate the cookie
		at := len("narwhal_session=") + i
		c := byte('A')
		if cookie[at] == c {
			c = 'Q'
		}
		forged := cookie[:at] + string(c) + cookie[at+1:]
		if resp := n.CallWithoutToken("GET", "/", "", "Cookie", forged); resp.Status == 200 {
			// The last base64 character has unused bits.
			if at != len(cookie)-1 {
				t.Fatalf("cookie with byte %d changed was accepted", i)
			}
		}
	}
}

func TestSessionAndCodeExpire(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	w := newWorld(t, nil, "a")
	auth, err := access.NewAuth(apitest.Secret, func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	n := w.Nodes["a"]
	deps := n.Deps()
	deps.Auth = auth
	server, err := api.New(api.Config{URL: "http://x", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	get := func(path, cookie string) *http.Response { return serve(server.Handler(), path, cookie) }
	old := strings.TrimPrefix(server.LoginURL(), "http://x")
	now = now.Add(10 * time.Minute)
	if resp := get(old, ""); resp.StatusCode != 403 {
		t.Errorf("expired code: status %d", resp.StatusCode)
	}
	resp := get(strings.TrimPrefix(server.LoginURL(), "http://x"), "")
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	now = now.Add(7*24*time.Hour - time.Second)
	if resp := get("/api/v1/builds", cookie); resp.StatusCode != 200 {
		t.Errorf("session just before expiry: status %d", resp.StatusCode)
	}
	now = now.Add(time.Second)
	if resp := get("/api/v1/builds", cookie); resp.StatusCode != 401 {
		t.Errorf("expired session: status %d", resp.StatusCode)
	}
}

func TestCrossSiteWrites(t *testing.T) {
	for _, leader := range []string{"a", "b"} {
		w := newWorld(t, nil, "a", "b")
		w.Elect(fsmID(leader))
		id := w.Build("test")
		n := w.Nodes["a"]
		link := strings.TrimPrefix(n.Server.LoginURL(), "http://a")
		cookie, _, _ := strings.Cut(n.CallWithoutToken("GET", link, "").Want(303).Header.Get("Set-Cookie"), ";")
		path := "/api/v1/builds/" + itoa(id) + "/cancel"
		for _, headers := range [][]string{
			{}, {"Origin", "https://evil.example"}, {"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"},
			{"Origin", "null"}, {"Sec-Fetch-Site", "cross-site", "Origin", n.Public.URL},
		} {
			n.CallWithoutToken("POST", path, "", append(headers, "Cookie", cookie)...).WantProblem(403, api.CodeCrossOrigin)
		}
		// A same-origin request succeeds, even on a follower, where a redirect would lose the cookie.
		n.CallWithoutToken("POST", path, "", "Cookie", cookie, "Sec-Fetch-Site", "same-origin", "Origin", n.Public.URL).Want(200)
	}
}

// Every write must reject a cross-site request. Browsers can attach the session cookie to such requests, so only the
// cross-origin check stops another site from acting as the user.
func TestEveryWriteRejectsCrossSiteRequests(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	cookie := n.SignIn()
	writes := [][2]string{
		{"POST", "/logout"}, {"POST", "/builds/1/cancel"}, {"POST", "/builds/1/retry"}, {"POST", "/jobs/1.1/approve"},
		{"POST", "/jobs/1.1/reject"}, {"POST", "/nodes/a/drain"}, {"POST", "/nodes/a/resume"},
		{"POST", "/deliveries/x/replay"},
	}
	for path, ops := range readDocument(t, n).Paths {
		for method, op := range ops {
			if method != "get" && !(len(op.Security) == 1 && len(op.Security[0]) == 0) { // routes without a token ignore sessions too
				writes = append(writes, [2]string{strings.ToUpper(method), fillPath(path)})
			}
		}
	}
	if len(writes) < 25 {
		t.Fatalf("found only %d write routes", len(writes))
	}
	for _, write := range writes {
		for _, headers := range [][]string{{}, {"Sec-Fetch-Site", "cross-site"}, {"Origin", "https://evil.example"}} {
			n.CallWithoutToken(write[0], write[1], "", append(headers, "Cookie", cookie)...).WantProblem(403, api.CodeCrossOrigin)
		}
	}
}

func TestSecurityHeaders(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Elect("b")
	for _, path := range []string{
		"/healthz", "/login", "/assets/x/style.css", "/nothing", "/api/v1/leader", "/api/v1/jobs/1.1/why",
	} {
		resp := w.Nodes["a"].Call("GET", path, "")
		for _, name := range []string{
			"X-Content-Type-Options", "Content-Security-Policy", "X-Frame-Options", "Referrer-Policy",
		} {
			if len(resp.Header[name]) != 1 {
				t.Errorf("%s: %s is %q", path, name, resp.Header[name])
			}
		}
		if csp := resp.Header.Get("Content-Security-Policy"); !strings.HasPrefix(csp,
			"default-src 'none'; script-src 'self'; style-src 'self';") || strings.Contains(csp, "unsafe") {
			t.Errorf("%s: %s", path, csp)
		}
	}
}
