package agent

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestGitLabSystemHook(t *testing.T) {
	for file, test := range forgeEvents("gitlab", "gitlab.com") {
		got := queuedCommit(t, forgeRequest("gitlab", "System Hook", testdata(t, file), acmeSecret))
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: queued\n%+v, want\n%+v", file, got, test.want)
		}
	}
	onlyName := editedPayload(t, "gitlab_push", `"object_kind": "push",`, "")
	queuedCommit(t, forgeRequest("gitlab", "System Hook", onlyName, acmeSecret))

	for _, body := range []string{
		`{"event_name": "repository_update", "project": {"path_with_namespace": "acme/api"}, "changes": [{}]}`,
		`{"event_name": "user_create", "username": "otter"}`,
	} {
		var q recordingQueue
		status, response, _ := post(t, Config{Secret: acmeSecret}, &q, forgeRequest("gitlab", "System Hook", body, acmeSecret))
		if status != http.StatusOK || len(q.commits)+len(q.deleted) > 0 {
			t.Errorf("%s: response %d %s", body, status, response)
		}
	}
}

// GitLab disables a webhook after four errors in a row.
func TestGitLabMergeRequestWithoutCommitIsIgnored(t *testing.T) {
	body := editedPayload(t, "gitlab_merge_request_open", `"last_commit": {`, `"last_commit": null, "unused": {`)

	var q recordingQueue
	status, response, _ := post(t, testConfig(), &q, forgeRequest("gitlab", "Merge Request Hook", body, acmeSecret))
	if status != http.StatusOK || len(q.commits) > 0 {
		t.Errorf("response %d %s, queued %v", status, response, q.commits)
	}
}

func TestGitLabSigningToken(t *testing.T) {
	const key = "0123456789abcdef0123456789abcdef"
	token := "whsec_" + base64.StdEncoding.EncodeToString([]byte(key))
	body := testdata(t, "gitlab_push")
	for name, test := range map[string]struct {
		key, secretToken, otherSignature, appended string
		age                                        time.Duration
		want                                       int
	}{
		"valid":                   {key: key, want: 202},
		"second of two":           {key: key, otherSignature: "v1,AAAA ", want: 202},
		"another secret token":    {key: key, secretToken: "old token", want: 202},
		"only secret token valid": {key: "wrong", secretToken: token, want: 202},
		"both wrong":              {key: "wrong", secretToken: "old token", want: 403},
		"wrong key":               {key: "wrong", want: 403},
		"changed body":            {key: key, appended: " ", want: 403},
		"expired":                 {key: key, age: time.Hour, want: 403},
		"from the future":         {key: key, age: -time.Hour, want: 403},
	} {
		at := strconv.FormatInt(time.Now().Add(-test.age).Unix(), 10)
		mac := hmac.New(sha256.New, []byte(test.key))
		mac.Write([]byte("m-1." + at + "." + body))
		r := forgeRequest("gitlab", "Push Hook", body+test.appended, test.secretToken)
		r.Header.Set("webhook-id", "m-1")
		r.Header.Set("webhook-timestamp", at)
		r.Header.Set("webhook-signature", test.otherSignature+"v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		var q recordingQueue
		status, response, _ := post(t, Config{Secret: token}, &q, r)
		if status != test.want || (status == 202) != (len(q.commits) == 1) || strings.Contains(response, token) {
			t.Errorf("%s: response %d %s, want %d; queued %v", name, status, response, test.want, q.commits)
		}
	}
}

func TestSecretForSubgroups(t *testing.T) {
	config := Config{Secret: "default", Secrets: map[string]string{
		"acme/**": "group", "acme/*": "children", "acme/ops/**": "subgroup", "acme/a": "own", "other/*": "other",
	}}
	for repo, want := range map[string]string{
		"acme/api": "children", "acme/a": "own", "Acme/Backend/api": "group", "acme/ops/eu/api": "subgroup",
		"acme": "default", "acme-labs/api": "default", "other/sub/api": "default",
	} {
		if got := config.secretFor(repo); got != want {
			t.Errorf("%s: secret %q, want %q", repo, got, want)
		}
	}
}
