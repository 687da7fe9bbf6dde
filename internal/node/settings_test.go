package node_test

import (
	"context"
	"encoding/pem"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestSettingsApplyOnNonVoter builds a commit from a forge that the nodes' flags do not allow. The only node that
// receives the webhook and runs jobs has no replicated state.
func TestSettingsApplyOnNonVoter(t *testing.T) {
	needs.Time(t)
	execPath, err := exec.Command("git", "--exec-path").Output()
	must(t, err)
	root := t.TempDir()
	server := httptest.NewTLSServer(&cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(string(execPath)), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "GIT_CONFIG_NOSYSTEM=1"},
	})
	t.Cleanup(server.Close)
	repo, err := localcluster.NewRepository(filepath.Join(root, "acme/api.git"), "acme/api")
	must(t, err)
	c := testnode.Start(t, 2, func(cfg *node.Config) {
		cfg.Cluster.Role = map[string]cluster.Role{"n1": cluster.RoleVoterOnly, "n2": cluster.RoleNoVoter}[cfg.Name]
	})
	client := c.Client(t)
	testnode.Await(t, "the state version to allow settings", func(ctx context.Context) (bool, error) {
		err := client.ChangeSettings(ctx, "", api.SettingChanges{Set: map[string]string{
			"github-host": strings.TrimPrefix(server.URL, "https://"), "allow-protocol": "https", "default-cpu": "250m",
			"var.FORGE": server.URL, "var.SCOPE": "cluster", "var.OWNER": "cluster",
		}})
		return err == nil, err
	})
	must(t, client.ChangeSettings(testnode.Context(t), "acme/**", api.SettingChanges{Set: map[string]string{
		"webhook-secret": webhookSecret, "var.SCOPE": "group",
		"ca-bundle": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
	}}))

	sha := commit(t, repo, `env: {OWNER: "file-${OWNER}"}
steps:
  - command: git ls-remote "$FORGE/acme/api.git" && echo "$SCOPE $OWNER"
`)
	b := waitBuild(t, client, (&forge{server.URL, repo}).push(t, c.Nodes[1], "delivery", "", sha))
	wantStatus(t, b, fsm.Passed)
	if !logHasLine(t, client, fsm.JobID{Build: b.ID, Seq: 1}, "group file-cluster") {
		t.Error("the job did not get the variables of its group and its file")
	}
}
