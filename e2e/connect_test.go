package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestConnectToGreenCheck goes from a new node to a green check on a pull request in a private repository, with only
// `forge connect` and `repo add`. The node has no flags for hosts, secrets or its URL, and the default protocols.
func TestConnectToGreenCheck(t *testing.T) {
	t.Parallel()
	n := cluster(t, testcluster.Options{Nodes: 1, Protocol: "ssh"}).Nodes[0]
	for name, fake := range map[string]*forgetest.Forge{
		"github": {Kind: "github"}, "app": {Kind: "github", App: forgetest.NewApp()},
		"gitlab": {Kind: "gitlab"}, "gitea": {Kind: "gitea"}, "forgejo": {Kind: "gitea", Forgejo: true},
	} {
		t.Run(name, func(t *testing.T) {
			project := name + "/api"
			fake.Token, fake.Projects = "token-of-"+name, []string{project}
			fake.Start(t).Commit(t, project, "main", map[string]string{
				"narwhal.yml": "resources: {cpu: 50m, memory: 16Mi}\nsteps: [{command: 'test -f feature'}]\n",
			})
			secret, connect := fake.Token, []string{"forge", "connect", fake.URL}
			if fake.App != nil {
				secret, connect = fake.App.Key(), append(connect, "--app-id", strconv.FormatInt(fake.App.ID, 10))
			}
			_, err := runNarwhal(t, n, "\ufeff"+strings.ReplaceAll(secret+"\n", "\n", "\r\n"), connect...)
			must(t, err)
			_, err = runNarwhal(t, n, "", "repo", "add", fake.URL+"/"+project+".git")
			must(t, err)

			sha := fake.Commit(t, project, "feature", map[string]string{"feature": "new"})
			if got := fake.OpenPullRequest(t, project, "feature", 1); len(got) != 1 || got[0].Code != http.StatusAccepted {
				t.Fatalf("webhook responses = %+v", got)
			}
			await(t, "a green check", func(context.Context) (bool, error) {
				all := fake.Statuses(sha)
				for _, s := range all {
					if s.Context == "narwhal/pull_request" && s.State == "success" && strings.HasPrefix(s.TargetURL, n.API+"/builds/") {
						return true, nil
					}
				}
				return false, fmt.Errorf("statuses = %+v", all)
			})

			if out, err := runNarwhal(t, n, "", "forge", "repos", fake.URL); err != nil || strings.Count(out, project) != 2 {
				t.Errorf("forge repos does not list %s as added: %s, %v", project, out, err)
			}
			_, err = runNarwhal(t, n, "", "repo", "rm", project, "--yes")
			must(t, err)
			if hooks := fake.Hooks(project); len(hooks) > 0 {
				t.Errorf("webhooks after repo rm = %+v", hooks)
			}
		})
	}
}
