package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// newStartWorld returns a cluster that knows acme/api. The default branch of its remote is develop.
func newStartWorld(t *testing.T) (*apitest.World, *apitest.Node) {
	w, n := newUpgradedWorld(t)
	w.Build()
	w.Remote = api.RemoteRefs{
		{Ref: "refs/heads/develop", SHA: strings.Repeat("d", 40), Default: true},
		{Ref: "refs/heads/main", SHA: strings.Repeat("a", 40)},
		{Ref: "refs/heads/v2", SHA: strings.Repeat("b", 40)},
		{Ref: "refs/tags/v1", SHA: strings.Repeat("1", 40)},
		{Ref: "refs/tags/v2", SHA: strings.Repeat("2", 40)},
	}
	return w, n
}

func TestStartResolvesTheRef(t *testing.T) {
	_, n := newStartWorld(t)
	for fields, want := range map[string]string{
		``:                        "refs/heads/develop d",
		`, "ref": "main"`:         "refs/heads/main a",
		`, "ref": "v1"`:           "refs/tags/v1 1",
		`, "ref": "refs/tags/v2"`: "refs/tags/v2 2",
		`, "sha": "` + sha + `"`:  "refs/heads/develop 0",
		`, "sha": "` + sha + `", "clone_url": "https://example.org/acme/api.git"`: "refs/heads/main 0",
	} {
		var b api.Build
		n.Call("POST", "/api/v1/builds", `{"repo": "acme/api"`+fields+`}`).Want(201).Decode(&b)
		if got := b.Ref + " " + b.SHA[:1]; got != want || b.Event != fsm.EventManual {
			t.Errorf("%s: got %s with event %s, want %s", fields, got, b.Event, want)
		}
	}
}

func TestStartRejectsBadRequests(t *testing.T) {
	w, n := newStartWorld(t)
	n.Inputs = []pipeline.Input{{Name: "target", Type: "choice", Options: []string{"staging"}, Required: true}}
	n.Call("POST", "/api/v1/builds", `{"repo": "acme/none"}`).WantProblem(404, api.CodeNotFound)
	for fields, want := range map[string]string{
		`"ref": "nope"`:                         `no branch or tag`,
		`"ref": "v2"`:                           `both a branch and a tag`,
		`"ref": "main"`:                         `missing required input`,
		`"inputs": {"target": "prod"}`:          `staging`,
		`"inputs": {"tagret": "staging"}`:       `unknown input`,
		`"clone_url": "https://other.test/a/b"`: `clone_url`,
	} {
		r := n.Call("POST", "/api/v1/builds", `{"repo": "acme/api", `+fields+`}`).WantProblem(422, api.CodeInvalid)
		if !strings.Contains(r.Body, want) {
			t.Errorf("%s: want %q in %s", fields, want, r.Body)
		}
	}
	w.Remote = nil
	n.Call("POST", "/api/v1/builds", `{"repo": "acme/api"}`).WantProblem(502, api.CodeRemoteFailed)
	if got := n.State().BuildCount(); got != 1 {
		t.Errorf("%d builds, want only the first", got)
	}
}

func TestRepeatedStartKeepsItsCommit(t *testing.T) {
	w, n := newStartWorld(t)
	var first, second api.Build
	n.Call("POST", "/api/v1/builds", `{"repo": "acme/api"}`, "Idempotency-Key", "k").Want(201).Decode(&first)
	w.Remote[0].SHA = strings.Repeat("e", 40)
	n.Call("POST", "/api/v1/builds", `{"repo": "acme/api"}`, "Idempotency-Key", "k").Want(201).Decode(&second)
	if second.ID != first.ID || first.Message != "fix the parser" {
		t.Errorf("first %+v, second %+v", first, second)
	}
	wantAudit(t, n, "admin build_started refs/heads/develop")
}

func TestStartWithAnEvent(t *testing.T) {
	w, n := newStartWorld(t)
	var b, retried api.Build
	n.Call("POST", "/api/v1/builds", `{"repo": "acme/api", "event": "push"}`).Want(201).Decode(&b)
	n.Call("POST", "/api/v1/builds/"+itoa(b.ID)+"/retry", "").Want(201).Decode(&retried)
	for _, v := range []api.Build{b, retried} {
		stored, _ := n.State().Build(v.ID)
		if v.WhenEvent != fsm.EventPush || v.Event != fsm.EventManual || stored.TrustedEvent() != fsm.EventManual || stored.IsPush() {
			t.Errorf("got %+v, want a manual build whose conditions see a push", stored)
		}
	}
	for _, fields := range []string{
		`"event": "tag"`, `"event": "push", "ref": "v1"`, `"event": "nightly"`,
		`"event": "push", "ref": "refs/pull/7/head", "sha": "` + sha + `", "clone_url": "https://example.org/acme/api.git"`,
	} {
		r := n.Call("POST", "/api/v1/builds", `{"repo": "acme/api", `+fields+`}`).WantProblem(422, api.CodeInvalid)
		if !strings.Contains(r.Body, "event: ") {
			t.Errorf("%s: got %s", fields, r.Body)
		}
	}
	hook := fsm.Commit{Repo: "acme/api", SHA: sha, Ref: "refs/heads/x", Event: fsm.EventPullRequest, WhenEvent: fsm.EventPush}
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "hook", Commit: hook}}).Build
	if stored, _ := n.State().Build(id); stored.Commit.WhenEvent != "" {
		t.Errorf("a pull request has the event %s", stored.Commit.WhenEvent)
	}
}
