package e2e

import (
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestAPIExamples runs the examples in docs/api.md in order, in one shell.
func TestAPIExamples(t *testing.T) {
	needs.Packages(t, "curl", "jq")
	tc := sharedCluster(t)
	r := repository(t)
	sha := commit(t, r, smallJob+"steps: [{name: say, command: echo hello}]\n")
	_, err := anyNode(t, tc).CreateBuild(deadline(t, waitTimeout),
		api.NewBuild{Repo: "acme/api", CloneURL: r.URL(), SHA: sha}, client.NewKey())
	must(t, err) // registers the repository's clone URL
	script, blocks := "set -euo pipefail\n", 0
	for _, m := range fence.FindAllStringSubmatch(document(t, "docs/api.md"), -1) {
		if m[1] == "sh" {
			script += m[2]
			blocks++
		}
	}
	if blocks < 6 {
		t.Fatalf("found only %d examples in docs/api.md; has its format changed?", blocks)
	}
	cmd := exec.CommandContext(deadline(t, waitTimeout), "bash", "-c", script)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{
		"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"), "NARWHAL=" + tc.Nodes[1].API,
		"TOKEN=" + tc.Nodes[1].Token, "REPO_URL=" + r.URL(), "SHA=" + sha,
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("script failed: %v\n%s\n%s", err, strings.TrimSpace(script), out)
	}
}

// generator generates a Go client from an OpenAPI document.
const generator = "github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0"

// TestGeneratedClient generates a client from the OpenAPI document that a node serves, and builds a commit with it.
func TestGeneratedClient(t *testing.T) {
	tc := sharedCluster(t)
	n, r, dir := tc.Nodes[0], repository(t), t.TempDir()
	sha := commit(t, r, smallJob+"steps: [{name: say, command: echo hello}]\n")
	program, err := os.ReadFile("testdata/generated/main.go")
	must(t, err)
	must(t, os.Mkdir(filepath.Join(dir, "narwhal"), 0o755))
	for name, text := range map[string]string{
		"main.go": string(program), "go.mod": "module generated\n\ngo 1.25\n",
		"openapi.json": httpGet(t, n.API+"/api/v1/openapi.json", n.Token),
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for _, line := range []string{
		"run " + generator + " -generate types,client -package narwhal -o narwhal/client.go openapi.json",
		"mod tidy", "run . " + strings.Join([]string{n.API, n.Token, r.Name, r.URL(), sha}, " "),
	} {
		cmd := exec.CommandContext(deadline(t, compileTimeout), "go", strings.Fields(line)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOFLAGS=-mod=mod", "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %.60s: %v\n%s", line, err, out)
		}
	}
}

// compileTimeout allows for an empty build cache on a busy machine.
const compileTimeout = 10 * time.Minute

// httpGet sends a GET request with a token and returns the response body.
func httpGet(t *testing.T, url, token string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(deadline(t, waitTimeout), http.MethodGet, url, http.NoBody)
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	text, err := io.ReadAll(resp.Body)
	must(t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %s", url, resp.Status, text)
	}
	return string(text)
}
