package agent

import (
	"crypto/sha256"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// commitRequest returns a POST /commit for acme/api. The fields are added to its body. It is
// signed with secret, or carries a token if secret is empty.
func commitRequest(cloneURL, fields, secret string) *http.Request {
	body := `{"repo":"acme/api","commit":"` + pushedSHA + `","clone_url":"` + cloneURL + `",` + fields + `}`
	r := httptest.NewRequest(http.MethodPost, "/commit", strings.NewReader(body))
	if secret == "" {
		r.Header.Set("Authorization", "Bearer token")
	} else {
		r.Header.Set("X-Hub-Signature-256", sign(sha256.New, "sha256", secret, body))
	}
	return r
}

const acmeURL = "https://git.example.com/acme/api.git"

func TestCommitRequestClaims(t *testing.T) {
	type claims struct {
		event    fsm.Event
		pull     int
		fork     bool
		previous string
	}
	for fields, want := range map[string]claims{
		`"ref":"main"`: {event: fsm.EventPush},
		`"ref":"main","before":"` + beforeSHA + `"`:              {event: fsm.EventPush, previous: beforeSHA},
		`"ref":"main","before":"` + zeroSHA + `"`:                {event: fsm.EventPush, previous: zeroSHA},
		`"ref":"main","event":"manual"`:                          {event: fsm.EventManual},
		`"ref":"refs/tags/v1","event":"push"`:                    {event: fsm.EventTag},
		`"pull_request":7,"before":"` + beforeSHA + `"`:          {event: fsm.EventPullRequest, pull: 7},
		`"pull_request":7,"ref":"fix"`:                           {event: fsm.EventPullRequest, pull: 7},
		`"ref":"refs/pull/7/head"`:                               {event: fsm.EventPullRequest, pull: 7, fork: true},
		`"ref":"refs/pull/7/head","event":"push"`:                {event: fsm.EventPullRequest, pull: 7, fork: true},
		`"ref":"refs/changes/1/2","event":"manual"`:              {event: fsm.EventPullRequest, fork: true},
		`"ref":"main","repository":{"hosting_service":"github"}`: {event: fsm.EventPush},
	} {
		for _, secret := range []string{"", acmeSecret} {
			c := queuedCommit(t, commitRequest(acmeURL, fields, secret))
			if got := (claims{c.Event, c.PullRequest, c.Fork, c.Previous}); got != want || !c.Unverified || c.Forge != "" {
				t.Errorf("%s: queued %+v, want an unverified commit with %+v", fields, c, want)
			}
		}
	}
	for fields, want := range map[string]int{
		`"ref":"main","event":"tag"`:                http.StatusUnprocessableEntity,
		`"ref":"main","event":"schedule"`:           http.StatusUnprocessableEntity,
		`"ref":"refs/pull/7/head","pull_request":8`: http.StatusUnprocessableEntity,
		`"ref":"main","unverified":false`:           http.StatusBadRequest,
		`"ref":"main","forge":"github"`:             http.StatusBadRequest,
		`"ref":"main","holders":["n1"]`:             http.StatusBadRequest,
	} {
		var q recordingQueue
		if status, body, _ := post(t, testConfig(), &q, commitRequest(acmeURL, fields, "")); status != want {
			t.Errorf("%s: response %d %s, want %d", fields, status, body, want)
		}
	}
}

func TestOriginalCommitFormIsUnverified(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/commit", strings.NewReader(testdata(t, "commit_original")))
	r.Header.Set("Authorization", "Bearer token")
	if c := queuedCommit(t, r); !c.Unverified {
		t.Errorf("queued %+v", c)
	}
}
