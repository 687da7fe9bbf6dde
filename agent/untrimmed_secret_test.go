package agent

import (
	"net/http"
	"testing"
)

func TestUntrimmedSecretStillSigns(t *testing.T) {
	config := testConfig()
	config.Verbatim = map[string]string{acmeSecret: acmeSecret + " ", otherSecret: otherSecret + " "}
	body := testdata(t, "push_branch")
	for secret, want := range map[string]bool{acmeSecret: true, acmeSecret + " ": true, otherSecret + " ": false, "": false} {
		var q recordingQueue
		status, response, _ := post(t, config, &q, githubRequest("push", body, secret))
		if (len(q.commits) == 1) != want || (status == http.StatusForbidden) == want {
			t.Errorf("signed with %q: %d %s", secret, status, response)
		}
	}
	if status, _, _ := post(t, testConfig(), &recordingQueue{}, githubRequest("push", body, "")); status != http.StatusForbidden {
		t.Errorf("signed with an empty secret, without Verbatim: %d", status)
	}
}
