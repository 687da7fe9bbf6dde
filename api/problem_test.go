package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
)

// TestProblems checks that error responses follow RFC 9457: the media type, the members, and the same status in the
// header and the body.
func TestProblems(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	for _, tt := range []struct {
		method, path, body string
		status             int
		code, detail       string
	}{
		{"GET", "/api/v1/builds/9", "", 404, api.CodeNotFound, "build 9 not found"},
		{"GET", "/api/v1/nothing", "", 404, api.CodeNotFound, "openapi.json"},
		{"DELETE", "/api/v1/builds/1", "", 404, api.CodeNotFound, "DELETE"},
		{"GET", "/api/v1/builds?limit=999", "", 422, api.CodeInvalid, ""},
		{"GET", "/api/v1/builds?consistent=perhaps", "", 422, api.CodeInvalid, "true or false"},
		{"GET", "/api/v1/builds?index=-1", "", 422, api.CodeInvalid, api.HeaderIndex},
		{"GET", "/api/v1/builds?index=99", "", 503, api.CodeIndexTimeout, "99"},
		{"POST", "/api/v1/builds", "{", 400, api.CodeInvalid, ""},
		{"GET", "/api/v1/jobs/x/logs", "", 422, api.CodeInvalid, ""},
		{"GET", "/api/v1/builds/x/events", "", 422, api.CodeInvalid, "number"},
		{"GET", "/api/v1/builds/9/events", "", 404, api.CodeNotFound, "build 9 not found"},
	} {
		resp := n.Call(tt.method, tt.path, tt.body).WantProblem(tt.status, tt.code)
		var fields map[string]any
		if err := json.Unmarshal([]byte(resp.Body), &fields); err != nil {
			t.Fatal(err)
		}
		if fields["title"] == "" || !strings.Contains(fields["detail"].(string), tt.detail) {
			t.Errorf("%s %s: %s", tt.method, tt.path, resp.Body)
		}
		if retryable := resp.Header.Get("Retry-After") != ""; retryable != (tt.status == 503) {
			t.Errorf("%s %s: Retry-After %q with status %d", tt.method, tt.path, resp.Header.Get("Retry-After"), tt.status)
		}
	}
	resp := n.Call("POST", "/api/v1/builds", `{"repo":7,"sha":7}`).Want(422)
	var p api.Problem
	resp.Decode(&p)
	locations := map[string]bool{}
	for _, e := range p.Errors {
		locations[e.Location] = true
	}
	if !locations["body.repo"] || !locations["body"] && !locations["body.sha"] {
		t.Errorf("the error does not name the invalid fields: %s", resp.Body)
	}
	if got := n.CallWithoutToken("GET", "/api/v1/builds", "").WantProblem(401,
		api.CodeUnauthorized).Header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "Bearer") {
		t.Errorf("WWW-Authenticate %q", got)
	}
}
