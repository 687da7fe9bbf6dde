package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/internal/testing/vaulttest"
)

// issuerSite is the address of a cluster's issuer, as a load balancer or a static site provides it.
type issuerSite struct {
	url     string
	handler atomic.Pointer[http.Handler]
}

func newIssuerSite(t *testing.T, n *testcluster.Node) *issuerSite {
	s := new(issuerSite)
	s.forwardTo(t, n)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.handler.Load()).ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	s.url = server.URL
	must(t, nodeClient(t, n).SetSetting(t.Context(), "", "oidc-issuer", s.url))
	return s
}

func (s *issuerSite) forwardTo(t *testing.T, n *testcluster.Node) {
	target, err := url.Parse(n.API)
	must(t, err)
	s.handler.Store(new(http.Handler(httputil.NewSingleHostReverseProxy(target))))
}

// verify checks a token as a relying party without a cache does.
func (s *issuerSite) verify(ctx context.Context, token, audience string) (claims credential.Claims, err error) {
	provider, err := oidc.NewProvider(ctx, s.url)
	if err != nil {
		return claims, err
	}
	verified, err := provider.Verifier(&oidc.Config{ClientID: audience}).Verify(ctx, token)
	if err == nil {
		err = verified.Claims(&claims)
	}
	return claims, err
}

// spell is a filter that evades the mask of a log, and spelledTokens reads its output.
const spell = `sed 's/./& /g; s/^/spelled /'; echo`

var spelled = regexp.MustCompile(`(?m)^spelled (.+)$`)

func spelledTokens(t *testing.T, c *client.Client, id fsm.JobID, want int) (tokens []string) {
	t.Helper()
	text := logText(t, c, id)
	for _, m := range spelled.FindAllStringSubmatch(text, -1) {
		token := strings.ReplaceAll(m[1], " ", "")
		var response struct{ Value string }
		if json.Unmarshal([]byte(token), &response) == nil {
			token = response.Value
		}
		tokens = append(tokens, token)
	}
	if len(tokens) != want {
		t.Fatalf("want %d tokens in the log:\n%s", want, text)
	}
	return tokens
}

// identitySuite is a workflowSuite whose cluster is an issuer.
type identitySuite struct {
	*workflowSuite
	site *issuerSite
}

func (s identitySuite) wantSubject(t *testing.T, token, audience, want string) credential.Claims {
	t.Helper()
	claims, err := s.site.verify(t.Context(), token, audience)
	if err != nil || claims.Subject != want {
		t.Errorf("got the claims %+v, want the subject %s: %v", claims, want, err)
	}
	return claims
}

func TestIdentityInDocker(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "node")
	tc, _ := dockerCluster(t, workflowOptions(3))
	s := identitySuite{newWorkflowSuite(t, tc), newIssuerSite(t, tc.Nodes[0])}
	t.Run("while all nodes run", func(t *testing.T) {
		for name, scenario := range map[string]func(*testing.T, workflowRepo){
			"workflow": s.testWorkflow, "fork": s.testFork, "asserted": s.testAssertedRef, "expressions": s.testExpressions,
		} {
			t.Run(name, func(t *testing.T) { t.Parallel(); scenario(t, s.addRepo(t)) })
		}
	})
	t.Run("restart", func(t *testing.T) { s.testRestart(t, s.addRepo(t)) })
}

const requestToken = `wget -qO- --header "Authorization: bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" "$ACTIONS_ID_TOKEN_REQUEST_URL&audience=a%2Fb"`

func (s identitySuite) withVault(t *testing.T, r workflowRepo) {
	v := vaulttest.New(t, s.site.url, map[string]string{"main": "repo:" + r.path + ":ref:refs/heads/main"},
		map[string]string{"secret/data/db": `{"data": {"data": {"password": "swordfish"}, "metadata": {}}}`})
	r.set("vault-url", v.URL)
	r.set("vault-role", "main")
}

func (s identitySuite) testWorkflow(t *testing.T, r workflowRepo) {
	s.withVault(t, r)
	r.set("vault-secrets", "DB=secret/data/db#password")
	r.commitWorkflow("called.yml", strings.Replace(oneJob("ubuntu-latest", fmt.Sprintf(`
- run: |
    %s | %s
    %[1]s; echo
    wget -qO- "$ACTIONS_ID_TOKEN_REQUEST_URL" || echo rejected`, requestToken, spell)), "push", "workflow_call", 1))
	b := r.run(`
on: push
jobs:
  call: {permissions: {id-token: write}, uses: ./.github/workflows/called.yml}
  docker:
    permissions: {id-token: write}
    runs-on: ubuntu-latest
    steps:
      - uses: docker://`+busyboxImage+`
        with: {args: 'sh -c "eval $REQUEST; echo"'}
        env: {REQUEST: '`+requestToken+`'}
  plain:
    runs-on: ubuntu-latest
    steps: [{run: 'echo "url=$ACTIONS_ID_TOKEN_REQUEST_URL ${#DB} $DB"', env: {DB: "${{ secrets.db }}"}}]
`, fsm.Passed)
	r.wantLines(b, "ci/call/test", `{"value":"***"}`, "rejected")
	r.wantLines(b, "ci/docker", `{"value":"***"}`)
	r.wantLines(b, "ci/plain", "url= 9 ***")
	token := spelledTokens(t, s.c, job(t, b, "ci/call/test").ID, 1)[0]
	claims := s.wantSubject(t, token, "a/b", "repo:"+r.path+":ref:refs/heads/main")
	if claims.SHA != b.SHA || claims.Event != "push" || claims.Trust != "protected" || claims.Workflow != ".github/workflows/ci.yml" {
		t.Errorf("got the claims %+v", claims)
	}
}

// testExpressions uses tokens and Vault in the steps of narwhal.yml that run like those of a workflow.
func (s identitySuite) testExpressions(t *testing.T, r workflowRepo) {
	s.withVault(t, r)
	must(t, s.c.SetSecret(t.Context(), r.path, "DB", "the stored one"))
	sha := r.commit("narwhal.yml", fmt.Sprintf(`
resources: {cpu: 100m, memory: 64Mi}
image: %s
permissions: {id-token: write}
id_tokens: {TOKEN: {aud: cloud}}
vault: {secrets: {DB: "secret/data/db#password"}}
steps:
  - if: startsWith(secrets.DB, 'sword')
    run: |
      echo $TOKEN | %s
      %s | %[2]s
`, busyboxImage, spell, requestToken))
	r.push("HEAD:refs/heads/main")
	b := r.finish(r.awaitCreated(fsm.EventPush, sha), fsm.Passed)
	subject, tokens := "repo:"+r.path+":ref:refs/heads/main", spelledTokens(t, s.c, job(t, b, "build").ID, 2)
	s.wantSubject(t, tokens[0], "cloud", subject)
	s.wantSubject(t, tokens[1], "a/b", subject)
	awaitLog(t, s.c, job(t, b, "build").ID, "the job's ID tokens have the subject "+subject)
}

const printsToken = smallJob + "image: " + busyboxImage + `
id_tokens: {TOKEN: {aud: cloud}}
steps: [{command: "echo $TOKEN | ` + spell + `"}]
`

// testFork also writes a request as the supervisor would, because any process of a job can.
func (s identitySuite) testFork(t *testing.T, r workflowRepo) {
	r.set("build-forks", "true")
	s.withVault(t, r)
	sha := r.commit("narwhal.yml", smallJob+"image: "+busyboxImage+`
permissions: {id-token: write}
id_tokens: {TOKEN: {aud: cloud}}
vault: {secrets: {DB: "secret/data/db#password"}}
steps:
  - command: |
      echo "values=$TOKEN$DB$ACTIONS_ID_TOKEN_REQUEST_URL."
      echo '{"kind": "id_token"}' > /narwhal/job/out/tmp && mv /narwhal/job/out/tmp /narwhal/job/out/credential-1.json
      until cat /narwhal/job/in/credential-1.json 2>/dev/null; do sleep 0.1; done
`)
	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/main")
	s.CreatePullRequest(t, r.path, outsider, fork, "main")
	b := r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
	r.wantLines(b, "build", "values=.", `{"error":"the build has the trust level fork"}`)
}

func (s identitySuite) testAssertedRef(t *testing.T, r workflowRepo) {
	sha := r.commit("narwhal.yml", printsToken)
	_, err := runNarwhal(t, s.node, "", "push", "-C", r.local.Dir, "--repo", r.path)
	must(t, err)
	b := r.finish(r.awaitCreated(fsm.EventManual, ""), fsm.Passed)
	token := spelledTokens(t, s.c, job(t, b, "build").ID, 1)[0]
	if claims := s.wantSubject(t, token, "cloud", "repo:"+r.path+":upload"); claims.Ref != "" || claims.SHA != "" {
		t.Errorf("got the claims %+v", claims)
	}

	r.push("HEAD:refs/heads/feature")
	repo, err := s.c.Repo(t.Context(), r.path)
	must(t, err)
	b, err = s.c.CreateBuild(t.Context(), api.NewBuild{Repo: r.path, CloneURL: repo.CloneURL, SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
	must(t, err)
	if text := logText(t, s.c, job(t, r.finish(b.ID, fsm.Errored), "build").ID); !strings.Contains(text, "is not on refs/heads/main") {
		t.Errorf("a branch's commit that claims to be on main has the log:\n%s", text)
	}
}

// testRestart lets a step ask for its token while narwhal is down. No secret may be on a disk meanwhile.
func (s identitySuite) testRestart(t *testing.T, r workflowRepo) {
	s.withVault(t, r)
	n := s.tc.Nodes[1]
	sha := r.commit("narwhal.yml", fmt.Sprintf(`
resources: {cpu: 100m, memory: 64Mi}
image: %s
labels: {node: %s}
id_tokens: {TOKEN: {aud: cloud}}
vault: {secrets: {DB: "secret/data/db#password"}}
steps:
  - command: |
      echo "first $TOKEN $DB"; echo $TOKEN | %s
      until [ -e go ]; do sleep 0.1; done; echo waited
  - image: %[1]s
    command: echo "second $TOKEN $DB ${#DB}"; echo $TOKEN | %[3]s
`, busyboxImage, n.Name, spell))
	r.push("HEAD:refs/heads/main")
	id := r.awaitCreated(fsm.EventPush, sha)
	j := awaitRunning(t, s.c, id, "build")
	awaitLog(t, s.c, j.ID, "spelled ")
	first := spelledTokens(t, s.c, j.ID, 1)[0]
	for _, n := range s.tc.Nodes {
		wantNotOnDisk(t, n.Dir, "swordfish")
		wantNotOnDisk(t, n.Dir, first)
	}
	must(t, n.Kill())
	must(t, os.WriteFile(filepath.Join(workspace(n, j), "go"), nil, 0o644))
	await(t, "a request while narwhal is down", func(context.Context) (bool, error) {
		_, err := os.Stat(filepath.Join(workspace(n, j), "../out/credential-2.json"))
		return err == nil, err
	})
	s.restart(t, n)

	b := r.finish(id, fsm.Passed)
	r.wantLines(b, "build", "first *** ***", "waited", "second *** *** 9")
	second := spelledTokens(t, s.c, j.ID, 2)[1]
	if claims := s.wantSubject(t, second, "cloud", "repo:"+r.path+":ref:refs/heads/main"); second == first || claims.Attempt != "1" {
		t.Errorf("want a new token in the first attempt, got %+v", claims)
	}
}

// TestIssuerKeys verifies each token with the documents that were exported at the start.
func TestIssuerKeys(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 4, Args: fastFlags})
	site, r, dir := newIssuerSite(t, tc.Nodes[0]), repository(t), t.TempDir()
	run := func(n *testcluster.Node, args ...string) string {
		t.Helper()
		stdout, err := runNarwhal(t, n, "", args...)
		must(t, err)
		return stdout
	}
	run(tc.Nodes[0], "oidc", "export", dir)
	lasting, err := nodeClient(t, tc.Nodes[0]).CreateToken(t.Context(), api.NewToken{Name: "ops", Role: fsm.RoleAdmin}, client.NewKey())
	must(t, err)
	sha := commit(t, r, printsToken)
	run(tc.Nodes[0], "repo", "add", r.URL(), "--name", r.Name)
	newToken := func(when string, n *testcluster.Node) string {
		t.Helper()
		c := nodeClient(t, n)
		b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
		wantStatus(t, b, fsm.Passed)
		token := spelledTokens(t, c, job(t, b, "build").ID, 1)[0]
		site.handler.Store(new(http.FileServer(http.Dir(dir))))
		if _, err := site.verify(t.Context(), token, "cloud"); err != nil {
			t.Errorf("%s: %v", when, err)
		}
		return token
	}
	first := newToken("at the start", tc.Nodes[0])
	for _, n := range tc.Nodes { // one of them is not a voter
		site.forwardTo(t, n)
		if _, err := site.verify(t.Context(), first, "cloud"); err != nil {
			t.Errorf("with the documents of %s: %v", n.Name, err)
		}
		n.Token = lasting.Secret
	}

	run(tc.Nodes[0], "keys", "rotate", "--yes")
	survivor := follower(t, tc)
	must(t, leader(t, tc).Kill())
	newToken("after a rotation of the cluster's keys, and a failover", survivor)

	saved, passphraseFile := saveSnapshot(t, survivor)
	for _, n := range tc.Nodes {
		if n.Running() {
			must(t, n.Kill())
		}
	}
	restored := tc.NewNode(fastFlags...)
	if _, stderr, code := cli(t, nil, "snapshot", "restore", saved, "--passphrase-file", passphraseFile,
		"--data-dir", restored.Dir, "--yes"); code != 0 {
		t.Fatalf("restore: exit status %d, %s", code, stderr)
	}
	must(t, restored.Start(deadline(t, waitTimeout)))
	if keys := run(restored, "oidc", "rotate"); !strings.Contains(keys, "retired key") {
		t.Errorf("a rotation prints:\n%s", keys)
	}
	last := newToken("after a restore and a rotation", restored)
	if _, err := runNarwhal(t, restored, "", "oidc", "rotate"); err == nil || !strings.Contains(err.Error(), "oidc export") {
		t.Errorf("a second rotation with the first export: %v", err)
	}

	site.forwardTo(t, restored)
	if _, err := site.verify(t.Context(), first, "cloud"); err != nil {
		t.Errorf("a token of the retired key: %v", err)
	}
	run(restored, "oidc", "rotate", "--revoke")
	if _, err := site.verify(t.Context(), last, "cloud"); err == nil {
		t.Error("a token of a revoked key is valid")
	}
}
