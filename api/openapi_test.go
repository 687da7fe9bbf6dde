package api_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/pipeline"
)

// operations lists every public operation, except web pages and the OpenAPI document itself.
var operations = []string{
	"GET /api/v1/ca", "GET /api/v1/whoami",
	"GET /api/v1/worker-tokens", "POST /api/v1/worker-tokens", "DELETE /api/v1/worker-tokens/{name}",
	"GET /api/v1/workers",
	"GET /api/v1/pools",
	"GET /.well-known/openid-configuration", "GET /.well-known/jwks.json", "GET /api/v1/oidc", "POST /api/v1/oidc/rotate",
	"GET /api/v1/sign-in", "GET /api/v1/sign-in/providers", "PUT /api/v1/sign-in/providers/{name}",
	"DELETE /api/v1/sign-in/providers/{name}", "POST /api/v1/sign-in/providers/{name}/rules",
	"DELETE /api/v1/sign-in/providers/{name}/rules", "GET /api/v1/sessions", "POST /api/v1/sessions",
	"DELETE /api/v1/sessions/{id}",
	"DELETE /api/v1/forges/{address}", "DELETE /api/v1/nodes/{id}", "DELETE /api/v1/registries/{host}",
	"DELETE /api/v1/repos/{repo}", "DELETE /api/v1/schedules", "DELETE /api/v1/secrets/{name}",
	"DELETE /api/v1/settings/{name}", "DELETE /api/v1/tokens/{name}", "DELETE /api/v1/webhooks/{name}",
	"PATCH /api/v1/secrets/{name}", "GET /api/v1/deployments", "GET /api/v1/environments",
	"PUT /api/v1/environments/{name}", "DELETE /api/v1/environments/{name}",
	"PUT /api/v1/environments/{environment}/secrets/{name}", "PATCH /api/v1/environments/{environment}/secrets/{name}",
	"DELETE /api/v1/environments/{environment}/secrets/{name}",
	"GET /api/v1/audit", "GET /api/v1/builds", "GET /api/v1/builds/events", "GET /api/v1/builds/{id}",
	"GET /api/v1/builds/{id}/events", "GET /api/v1/builds/{id}/inputs", "GET /api/v1/builds/{id}/pipeline",
	"GET /api/v1/builds/{id}/tests", "GET /api/v1/builds/{id}/timeline", "GET /api/v1/doctor", "GET /api/v1/forges",
	"GET /api/v1/forges/{address}/repos", "GET /api/v1/checklist",
	"GET /api/v1/health", "GET /api/v1/hooks", "GET /api/v1/hooks/{id}", "GET /api/v1/jobs", "GET /api/v1/jobs/why",
	"GET /api/v1/jobs/{id}", "GET /api/v1/jobs/{id}/artifacts", "GET /api/v1/jobs/{id}/artifacts/archive",
	"GET /api/v1/jobs/{id}/cause", "GET /api/v1/approvals", "GET /api/v1/builds/{id}/critical-path", "GET /api/v1/insights",
	"GET /api/v1/tests", "GET /api/v1/tests/history",
	"GET /api/v1/jobs/{id}/artifacts/file", "GET /api/v1/jobs/{id}/logs", "GET /api/v1/jobs/{id}/logs/search",
	"GET /api/v1/jobs/{id}/logs/stream", "GET /api/v1/jobs/{id}/why", "GET /api/v1/keys", "GET /api/v1/leader",
	"GET /api/v1/leave", "GET /api/v1/nodes", "GET /api/v1/nodes/{id}", "GET /api/v1/nodes/{id}/removal",
	"GET /api/v1/push/bases", "POST /api/v1/push/bases", "GET /api/v1/builds/{id}/coverage",
	"GET /api/v1/refs", "GET /api/v1/repos", "GET /api/v1/repos/{repo}", "GET /api/v1/resolve",
	"GET /api/v1/schedules", "GET /api/v1/secrets", "GET /api/v1/settings", "GET /api/v1/settings/{name}",
	"GET /api/v1/snapshot", "GET /api/v1/status", "GET /api/v1/tokens", "GET /api/v1/webhooks", "GET /badges/{repo}",
	"GET /cc.xml", "GET /debug/status", "GET /healthz", "GET /metrics", "GET /narwhal.schema.json", "GET /readyz",
	"PATCH /api/v1/repos/{repo}", "PATCH /api/v1/settings", "POST /api/v1/builds", "POST /api/v1/builds/{id}/cancel",
	"POST /api/v1/builds/{id}/retry", "POST /api/v1/forges",
	"POST /api/v1/hooks/{id}/replay", "POST /api/v1/jobs/{id}/approve",
	"POST /api/v1/jobs/{id}/cancel", "POST /api/v1/jobs/{id}/reject", "POST /api/v1/jobs/{id}/retry",
	"POST /api/v1/jobs/{id}/shell", "POST /api/v1/keys/rotate", "POST /api/v1/leave", "POST /api/v1/nodes/{id}/crash",
	"POST /api/v1/nodes/{id}/drain", "POST /api/v1/nodes/{id}/resume", "POST /api/v1/push", "POST /api/v1/repos",
	"POST /api/v1/repos/{repo}/clear", "POST /api/v1/snapshot/confirm", "POST /api/v1/history/forget-lost",
	"POST /api/v1/repos/{repo}/rename", "POST /api/v1/schedules/{id}/run", "POST /api/v1/tokens",
	"POST /api/v1/webhooks/{name}/test", "POST /commit", "POST /hooks/gitea", "POST /hooks/github",
	"PATCH /api/v1/forges/{address}", "POST /hooks/github-app",
	"POST /hooks/gitlab", "PUT /api/v1/forges/{address}", "PUT /api/v1/registries/{host}",
	"PUT /api/v1/secrets/{name}", "PUT /api/v1/settings/{name}", "PUT /api/v1/webhooks/{name}",
}

func TestDocument(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	n := w.Nodes["a"]
	d := readDocument(t, n)
	if !strings.HasPrefix(d.OpenAPI, "3.1.") {
		t.Errorf("openapi %q, want 3.1", d.OpenAPI)
	}
	var got []string
	ids := map[string]string{}
	for path, ops := range d.Paths {
		for method, op := range ops {
			name := strings.ToUpper(method) + " " + path
			got = append(got, name)
			if op.OperationID == "" || op.Summary == "" || ids[op.OperationID] != "" {
				t.Errorf("%s has the ID %q (also %q) and the summary %q", name, op.OperationID, ids[op.OperationID],
					op.Summary)
			}
			ids[op.OperationID] = name
			if _, ok := op.Responses["default"]; !ok && strings.HasPrefix(path, "/api/v1/") {
				t.Errorf("%s does not document its errors", name)
			}
			for segment := range strings.SplitSeq(path, "/") {
				if name, ok := strings.CutPrefix(segment, "{"); ok && !op.has(strings.TrimSuffix(name, "}"), "path") {
					t.Errorf("%s does not document the parameter %s", op.OperationID, segment)
				}
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(operations))) {
		t.Errorf("the document has\n%s, want\n%s", strings.Join(got, "\n"), strings.Join(operations, "\n"))
	}
	for _, want := range []struct{ method, path, param, in string }{
		{"post", "/api/v1/builds", "Idempotency-Key", "header"},
		{"post", "/api/v1/builds/{id}/retry", "Idempotency-Key", "header"},
		{"post", "/api/v1/push", "Idempotency-Key", "header"}, {"get", "/api/v1/builds", "consistent", "query"},
		{"get", "/api/v1/builds", "index", "query"}, {"get", "/api/v1/builds/{id}", "index", "query"},
		{"get", "/api/v1/jobs/{id}", "consistent", "query"}, {"get", "/api/v1/status", "index", "query"},
		{"get", "/api/v1/jobs/{id}/logs", "offset", "query"},
		{"get", "/api/v1/jobs/{id}/logs/stream", "Last-Event-ID", "header"},
	} {
		if !d.Paths[want.path][want.method].has(want.param, want.in) {
			t.Errorf("%s %s does not document the parameter %s", want.method, want.path, want.param)
		}
	}
	checkReferences(t, d)
	schemas, _ := d.raw["components"].(map[string]any)["schemas"].(map[string]any)
	for name := range schemas {
		if strings.HasSuffix(name, "Response") {
			t.Errorf("schema %s ends in Response, which collides with generated client types: give the response body a named type", name)
		}
	}
}

// A generated client rejects a member whose type differs from the document's.
func TestNumbersInStringsAreDocumentedAsStrings(t *testing.T) {
	d := readDocument(t, newWorld(t, nil, "a").Nodes["a"])

	for _, path := range []string{"Repo.id", "AuditLog.next"} {
		schema, member, _ := strings.Cut(path, ".")
		at := d.raw
		for _, key := range []string{"components", "schemas", schema, "properties", member} {
			at, _ = at[key].(map[string]any)
		}

		if at["type"] != "string" || at["format"] != nil || at["minimum"] != nil {
			t.Errorf("%s is %v", path, at)
		}
	}
}

// TestDocumentedRoutesAreServed checks that no documented operation reaches the handler for unknown routes.
func TestDocumentedRoutesAreServed(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	n := w.Nodes["a"]
	for _, op := range operations {
		method, path, _ := strings.Cut(op, " ")
		if strings.HasSuffix(path, "/stream") || strings.HasSuffix(path, "/events") {
			n.Stream(fillPath(path))
		} else if resp := n.Call(method, fillPath(path), ""); strings.Contains(resp.Body, "no route for") {
			t.Errorf("%s: %s", op, resp.Body)
		}
	}
}

// checkReferences follows every $ref of the document.
func checkReferences(t *testing.T, d document) {
	t.Helper()
	refs := 0
	var walk func(v any)
	walk = func(v any) {
		switch v := v.(type) {
		case map[string]any:
			if ref, ok := v["$ref"].(string); ok {
				refs++
				at := any(d.raw)
				for key := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
					m, _ := at.(map[string]any)
					at = m[key]
				}
				if at == nil {
					t.Errorf("reference %s does not resolve", ref)
				}
			}
			for _, key := range slices.Sorted(maps.Keys(v)) {
				walk(v[key])
			}
		case []any:
			for _, x := range v {
				walk(x)
			}
		}
	}
	walk(d.raw)
	if refs < 20 {
		t.Errorf("the document has only %d references", refs)
	}
}

func TestDocumentAsYAML(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	var d struct {
		OpenAPI string         `yaml:"openapi"`
		Paths   map[string]any `yaml:"paths"`
	}
	if err := yaml.Unmarshal([]byte(n.Call("GET", "/api/v1/openapi.yaml", "").Want(200).Body), &d); err != nil {
		t.Fatal(err)
	}
	if got, want := len(d.Paths), len(readDocument(t, n).Paths); got != want || fmt.Sprint(d.OpenAPI)[:3] != "3.1" {
		t.Errorf("openapi %s with %d paths, want %d", d.OpenAPI, got, want)
	}
}

// The pipeline schema needs no token, because editors do not send one.
func TestSchemaIsServed(t *testing.T) {
	w := newWorld(t, nil, "a")
	resp := w.Nodes["a"].CallWithoutToken(http.MethodGet, api.SchemaPath, "").Want(http.StatusOK)
	if resp.Body != string(pipeline.Schema()) || resp.Header.Get("Content-Type") != "application/schema+json" {
		t.Errorf("%s: %.100s", resp.Header.Get("Content-Type"), resp.Body)
	}
}
