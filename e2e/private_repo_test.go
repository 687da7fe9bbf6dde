package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPrivateRepository builds from a server that requires a token, and rotates that token. A push that was made
// while the node was down must also be found and built.
func TestPrivateRepository(t *testing.T) {
	t.Parallel()
	var token atomic.Pointer[string]
	rotate := func(to string) { token.Store(&to) }
	rotate("first-hunter2")
	f := newForgeWithMiddleware(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if user, password, ok := r.BasicAuth(); !ok || user != "narwhal" || password != *token.Load() {
				w.Header().Set("WWW-Authenticate", `Basic realm="forge"`)
				http.Error(w, "not you, "+password, http.StatusUnauthorized)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	dir := t.TempDir()
	secretFile, credentials := filepath.Join(dir, "secret"), filepath.Join(dir, "git")
	must(t, os.WriteFile(secretFile, []byte(webhookSecret+"\n"), 0o600))
	write := func(token string) {
		t.Helper()
		must(t, os.WriteFile(credentials, []byte("# of the forge\nhttp://narwhal:"+token+"@"+f.host+"\n"), 0o600))
	}
	write(*token.Load())
	tc := cluster(t, testcluster.Options{Nodes: 1, Protocol: "file,http", Args: []string{
		"--webhook-secret-file", secretFile, "--github-host", f.host, "--git-credentials-file", credentials,
	}})
	n, r := tc.Nodes[0], f.repository(t, "acme/api")
	file := smallJob + "steps: [{command: env}]\n"
	build := func(text string) fsm.BuildID {
		t.Helper()
		body := f.pushBody(t, r, commit(t, r, file+text))
		resp, err := sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, signedHeaders("d", webhookSecret, body))
		must(t, err)
		return resp.Build
	}
	b := awaitEnd(t, anyNode(t, tc), build(""))
	wantStatus(t, b, fsm.Passed)
	if text := logText(t, anyNode(t, tc), b.Jobs[1].ID); strings.Contains(text, "hunter2") || !strings.Contains(text, "NARWHAL_COMMIT") {
		t.Errorf("want the step's environment without the token, got:\n%s", text)
	}

	rotate("second-hunter2")
	refused := awaitEnd(t, anyNode(t, tc), build("# refused\n"))
	wantStatus(t, refused, fsm.Errored)
	if strings.Contains(summarize(refused), "hunter2") || !strings.Contains(summarize(refused), "access denied") {
		t.Errorf("build with the old token: %s", summarize(refused))
	}
	write(*token.Load())
	wantStatus(t, awaitEnd(t, anyNode(t, tc), build("# with the new one\n")), fsm.Passed)

	must(t, n.Kill())
	missed := commit(t, r, file+"# missed\n")
	before := strings.Count(n.Log(), remotesChecked)
	must(t, n.Start(deadline(t, waitTimeout)))
	awaitLogged(t, tc, remotesChecked, before+1)
	ids := buildsAtLeader(t, tc)
	last := awaitEnd(t, anyNode(t, tc), ids[len(ids)-1])
	wantStatus(t, last, fsm.Passed)
	if last.SHA != missed || len(ids) != 4 {
		t.Errorf("builds = %v; the last is for commit %s", ids, last.SHA)
	}
	if strings.Contains(n.Log(), "hunter2") {
		t.Error("the node's log contains a token")
	}
}
