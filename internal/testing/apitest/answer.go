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

// Call sends a request with the token and without following redirects.
func (n *Node) Call(method, path, body string, headers ...string) *Answer {
	return n.Bare(method, path, body, append([]string{"Authorization", "Bearer " + n.Auth.Token()}, headers...)...)
}

// Client follows no redirects.
var Client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

// Bare sends a request without the token.
func (n *Node) Bare(method, path, body string, headers ...string) *Answer {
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
	req.Host = req.Header.Get("Host") // empty: the node's
	resp, err := Client.Do(req)
	if err != nil {
		n.World.T.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		n.World.T.Fatal(err)
	}
	return &Answer{t: n.World.T, Status: resp.StatusCode, Header: resp.Header, Trailer: resp.Trailer, Body: string(text)}
}

// Do sends a request as it is.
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

// Answer is what a node has answered.
type Answer struct {
	t       *testing.T
	Status  int
	Header  http.Header
	Trailer http.Header
	Body    string
}

// Want holds the answer to a status.
func (a *Answer) Want(status int) *Answer {
	a.t.Helper()
	if a.Status != status {
		a.t.Fatalf("status %d, want %d: %s", a.Status, status, a.Body)
	}
	return a
}

// WantProblem holds it to a problem.
func (a *Answer) WantProblem(status int, code string) *Answer {
	a.t.Helper()
	a.Want(status)
	var p api.Problem
	a.Into(&p)
	if p.Code != code || p.Detail == "" || p.Status != status {
		a.t.Fatalf("problem %+v, want code %s", p, code)
	}
	if kind := a.Header.Get("Content-Type"); kind != "application/problem+json" {
		a.t.Fatalf("content type %q", kind)
	}
	return a
}

// Into reads its JSON.
func (a *Answer) Into(v any) {
	a.t.Helper()
	if err := json.Unmarshal([]byte(a.Body), v); err != nil {
		a.t.Fatalf("%v: %s", err, a.Body)
	}
}

// Browser signs in at a node and gives the cookie.
func (n *Node) Browser() string {
	n.World.T.Helper()
	link := strings.TrimPrefix(n.Server.LoginURL(), "http://"+string(n.ID))
	cookie, _, _ := strings.Cut(n.Bare("GET", link, "").Want(303).Header.Get("Set-Cookie"), ";")
	return cookie
}

// Post sends a page's form, as a browser does; the cookie is of node a.
func (n *Node) Post(cookie, path string, form url.Values, headers ...string) *Answer {
	n.World.T.Helper()
	headers = append([]string{"Cookie", cookie, "Content-Type", "application/x-www-form-urlencoded"}, headers...)
	return n.Bare("POST", path, form.Encode(), headers...)
}
