package apitest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
)

// Call sends a request with the API token. It does not follow redirects. The headers alternate between name and
// value.
func (n *Node) Call(method, path, body string, headers ...string) *Response {
	return n.CallWithoutToken(method, path, body, append([]string{"Authorization", "Bearer " + n.Auth.Token()}, headers...)...)
}

// Client is an HTTP client that does not follow redirects.
var Client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

// CallWithoutToken is like Call, but does not add the API token.
func (n *Node) CallWithoutToken(method, path, body string, headers ...string) *Response {
	n.World.T.Helper()
	req, err := http.NewRequestWithContext(n.World.T.Context(), method, n.Public.URL+path, strings.NewReader(body))
	if err != nil {
		n.World.T.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host") // if empty, the URL's host is used
	resp, err := Client.Do(req)
	if err != nil {
		n.World.T.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		n.World.T.Fatal(err)
	}
	return &Response{t: n.World.T, Status: resp.StatusCode, Header: resp.Header, Trailer: resp.Trailer, Body: string(text)}
}

// Do sends req unchanged, and returns the response's status and body.
func Do(t *testing.T, req *http.Request) (status int, body string) {
	t.Helper()
	resp, err := Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// Response is an HTTP response from a node.
type Response struct {
	t       *testing.T
	Status  int
	Header  http.Header
	Trailer http.Header
	Body    string
}

// Want fails the test unless the response has the given status.
func (r *Response) Want(status int) *Response {
	r.t.Helper()
	if r.Status != status {
		r.t.Fatalf("status %d, want %d: %s", r.Status, status, r.Body)
	}
	return r
}

// WantProblem fails the test unless the response is a problem document with the given status and error code.
func (r *Response) WantProblem(status int, code string) *Response {
	r.t.Helper()
	r.Want(status)
	var p api.Problem
	r.Decode(&p)
	if p.Code != code || p.Detail == "" || p.Status != status {
		r.t.Fatalf("problem %+v, want code %s", p, code)
	}
	if kind := r.Header.Get("Content-Type"); kind != "application/problem+json" {
		r.t.Fatalf("content type %q, want application/problem+json", kind)
	}
	return r
}

// Decode unmarshals the JSON body into v.
func (r *Response) Decode(v any) {
	r.t.Helper()
	if err := json.Unmarshal([]byte(r.Body), v); err != nil {
		r.t.Fatalf("%v: %s", err, r.Body)
	}
}

// SignIn signs in to the node's web UI and returns the session cookie.
func (n *Node) SignIn() string {
	n.World.T.Helper()
	link := strings.TrimPrefix(n.Server.LoginURL(), "http://"+string(n.ID))
	cookie, _, _ := strings.Cut(n.CallWithoutToken("GET", link, "").Want(303).Header.Get("Set-Cookie"), ";")
	return cookie
}

// PostForm submits a form with a session cookie, as a browser does.
func (n *Node) PostForm(cookie, path string, form url.Values, headers ...string) *Response {
	n.World.T.Helper()
	headers = append([]string{"Cookie", cookie, "Content-Type", "application/x-www-form-urlencoded"}, headers...)
	return n.CallWithoutToken("POST", path, form.Encode(), headers...)
}
