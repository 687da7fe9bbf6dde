package e2e

import (
	"bytes"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// TestChangesOfACanceledPush has a push end the build of the one before it, which changed
// something else: what that was to test is tested now.
func TestChangesOfACanceledPush(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	l := webhookCluster(t, f)
	r, n := f.repository(t, "acme/api"), otherNode(l, nil)
	c := nodeClient(t, n)
	before := commit(t, r, smallJob+`concurrency: {group: "${NARWHAL_REPO}/${NARWHAL_REF}", cancel_in_progress: true}
jobs:
  web: {when: {path: "web/**"}, steps: [{command: 'test ! -e slow || sleep 600'}]}
  docs: {when: {path: "docs/**"}, steps: [{command: 'true'}]}
`)
	push := func(files map[string]string) api.Build {
		t.Helper()
		_, err := r.Git("rm", "--quiet", "--ignore-unmatch", "slow")
		must(t, err)
		sha, err := r.Commit("next", files)
		must(t, err)
		body := bytes.Replace(f.pushBody(t, r, sha), []byte(`"after"`), []byte(`"before":"`+before+`","after"`), 1)
		before = sha
		a, err := sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, signedHeaders(sha, webhookSecret, body))
		must(t, err)
		b, err := c.Build(deadline(t, waitTimeout), a.Build)
		must(t, err)
		return b
	}
	replaced := push(map[string]string{"web/x": "1", "slow": ""})
	awaitRunning(t, c, replaced.ID, "web")
	b := awaitEnd(t, c, push(map[string]string{"README": "1"}).ID)
	wantStatus(t, awaitEnd(t, c, replaced.ID), fsm.Canceled)
	if job(t, b, "web").Status != fsm.Passed || job(t, b, "docs").Status != fsm.Skipped {
		t.Errorf("want web tested, and docs left out: %s", summarize(b))
	}
	b = awaitEnd(t, c, push(map[string]string{"README": "2"}).ID)
	if job(t, b, "web").Status != fsm.Skipped {
		t.Errorf("want nothing tested again: %s", summarize(b))
	}
}
