package node_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

const webhookSecret = "the secret of the test forge"

// forge serves one git repository over HTTP, and sends push webhooks in GitHub's format.
type forge struct {
	url  string
	repo *localcluster.Repository
}

// startWithForge starts a forge, and a cluster of three nodes that accepts its webhooks.
func startWithForge(t *testing.T) (*testnode.Cluster, *forge) {
	t.Helper()
	execPath, err := exec.Command("git", "--exec-path").Output()
	must(t, err)
	root := t.TempDir()
	server := httptest.NewServer(&cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(string(execPath)), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "GIT_CONFIG_NOSYSTEM=1"},
	})
	t.Cleanup(server.Close)
	repo, err := localcluster.NewRepository(filepath.Join(root, "acme/api.git"), "acme/api")
	must(t, err)
	c := testnode.Start(t, 3, func(cfg *node.Config) {
		cfg.Intake.Webhooks.Secret = webhookSecret
		cfg.Intake.Webhooks.GitHubHosts = []string{strings.TrimPrefix(server.URL, "http://")}
	})
	return c, &forge{server.URL, repo}
}

// push sends a node the webhook for a push that moved main from before to after, and returns the ID of its build. An
// empty before is omitted from the payload.
func (f *forge) push(t *testing.T, to *testnode.Node, deliveryID, before, after string) fsm.BuildID {
	t.Helper()
	payload := map[string]any{
		"ref": "refs/heads/main", "after": after,
		"head_commit": map[string]any{"id": after, "message": "a commit", "author": map[string]string{"name": "Otter"}},
		"repository":  map[string]string{"full_name": f.repo.Name, "clone_url": f.url + "/" + f.repo.Name + ".git"},
	}
	if before != "" {
		payload["before"] = before
	}
	return f.send(t, to, "push", deliveryID, payload)
}

// send sends a node a signed webhook, and returns the ID of its build.
func (f *forge) send(t *testing.T, to *testnode.Node, event, deliveryID string, payload map[string]any) fsm.BuildID {
	t.Helper()
	body, err := json.Marshal(payload)
	must(t, err)
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	mac.Write(body)
	req, err := http.NewRequestWithContext(testnode.Context(t), "POST", to.API+"/hooks/github", bytes.NewReader(body))
	must(t, err)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-GitHub-Event", event)
	req.Header.Set("X-GitHub-Delivery", deliveryID)
	req.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	var result struct {
		Build  fsm.BuildID
		Detail string
	}
	must(t, json.NewDecoder(resp.Body).Decode(&result))
	if result.Build == 0 {
		t.Fatalf("the webhook created no build: %s: %s", resp.Status, result.Detail)
	}
	return result.Build
}
