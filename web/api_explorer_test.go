package web_test

import (
	"strings"
	"testing"
)

// TestAPIExplorer checks that the API page has a form for each operation, with its fields and an example.
func TestAPIExplorer(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	resp := n.CallWithoutToken("GET", "/api", "", "Cookie", n.SignIn()).Want(200)
	wantPolicy(t, "/api", resp)
	var doc struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	n.Call("GET", "/api/v1/openapi.json", "").Want(200).Decode(&doc)
	for path, methods := range doc.Paths {
		for _, op := range methods {
			if !strings.Contains(resp.Body, ` id="`+op.OperationID+`"`) {
				t.Errorf("%s of %s is not on the page", op.OperationID, path)
			}
		}
	}
	for _, text := range []string{
		`data-method="POST" data-path="/api/v1/builds"`, `&#34;repo&#34;: &#34;acme/api&#34;`, `name="Idempotency-Key" data-in="header"`, "the role admin, on a token for all repositories",
	} {
		if !strings.Contains(resp.Body, text) {
			t.Errorf("page does not contain %s", text)
		}
	}
}
