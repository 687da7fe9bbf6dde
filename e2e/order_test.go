package e2e

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// TestPushOrder sends swapped webhooks, a redelivery, a rollback and a skipped push, and checks which
// commits are deployed.
func TestPushOrder(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	l := webhookCluster(t, f)
	r, n, deployed := f.repository(t, "acme/api"), otherNode(l, nil), newLedger(t)
	c := nodeClient(t, n)
	version := func(message string) string {
		t.Helper()
		file := deployed.file(smallJob + "steps: [{command: echo $NARWHAL_COMMIT >> LEDGER}]\n")
		sha, err := r.Commit(message, map[string]string{"narwhal.yaml": file})
		must(t, err)
		return sha
	}
	push := func(id, before, sha string) api.Build {
		t.Helper()
		body := bytes.Replace(f.pushBody(t, r, sha), []byte(`"after"`), []byte(`"before":"`+before+`","after"`), 1)
		a, err := sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, signedHeaders(id, webhookSecret, body))
		must(t, err)
		return awaitEnd(t, c, a.Build)
	}
	wantCause := func(b api.Build, cause fsm.Cause) {
		t.Helper()
		if b.Status != fsm.Canceled || b.Cause != cause {
			t.Errorf("want the build canceled with the cause %s: %s", cause, summarize(b))
		}
	}

	first := version("first")
	wantStatus(t, push("1", strings.Repeat("0", 40), first), fsm.Passed)
	older, newer := version("older"), version("newer")
	head := push("3", older, newer)
	wantStatus(t, head, fsm.Passed)
	wantCause(push("2", first, older), fsm.CauseReplaced)
	if again := push("3", older, newer); again.ID != head.ID {
		t.Errorf("the redelivery of build %d created build %d", head.ID, again.ID)
	}
	_, err := r.Git("reset", "--hard", first)
	must(t, err)
	wantStatus(t, push("4", newer, first), fsm.Passed)
	wantCause(push("5", first, version("bump\n\n[skip ci]")), fsm.CauseSkipped)

	if got, want := deployed.lines(t), []string{first, newer, first}; !slices.Equal(got, want) {
		t.Errorf("deployed %q, want %q", got, want)
	}
}
