package api_test

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

const bundle = "# v2 git bundle\n" + sha + " refs/heads/main\n\nPACK and so on"

func pushQuery() url.Values {
	return url.Values{"repo": {"acme/api"}, "sha": {sha}, "message": {"try it"}, "author": {"otter"}}
}

func push(n *apitest.Node, q url.Values, body string, headers ...string) *apitest.Response {
	n.World.T.Helper()
	return n.Call("POST", "/api/v1/push?"+q.Encode(), body, append(headers, "Content-Type", "application/octet-stream")...)
}

func TestPush(t *testing.T) {
	sum := sha256.Sum256([]byte(bundle))
	digest := hex.EncodeToString(sum[:])
	for _, node := range []string{"a", "b"} { // the leader and another node
		t.Run(node, func(t *testing.T) {
			w := newWorld(t, nil, "a", "b", "c")
			resp := push(w.Nodes[fsm.NodeID(node)], pushQuery(), bundle, "Idempotency-Key", "k").Want(201)
			var p api.PushResult
			resp.Decode(&p)
			if p.Bundle != digest || p.Size != int64(len(bundle)) || p.Copies != 2 || len(p.Nodes) != 2 ||
				p.Nodes[0] != "a" || p.Nodes[1] == "a" {
				t.Fatalf("pushed %+v", p)
			}
			for _, id := range p.Nodes {
				if got := w.Nodes[id].Bundles.Digests(); !slices.Equal(got, []string{digest}) {
					t.Errorf("node %s holds %v", id, got)
				}
			}
			b, ok := w.Nodes["c"].State().Build(p.Build.ID)
			if !ok || b.Commit.Bundle != digest || !slices.Equal(b.Commit.Holders, p.Nodes) ||
				b.Commit.Ref != "refs/heads/main" || b.Commit.Event != fsm.EventManual || b.Commit.Message != "try it" {
				t.Errorf("build %+v", b)
			}
			if resp.Header.Get(api.HeaderIndex) == "" {
				t.Error("the response has no index header")
			}
			var again api.PushResult
			push(w.Nodes[fsm.NodeID(node)], pushQuery(), bundle, "Idempotency-Key", "k").Want(201).Decode(&again)
			if again.Build.ID != p.Build.ID {
				t.Errorf("repeating the push with the same key returned build %d, want %d", again.Build.ID, p.Build.ID)
			}
		})
	}
}

func TestPushRejectsInvalidRequests(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	with := func(key, value string) url.Values {
		q := pushQuery()
		q.Set(key, value)
		return q
	}
	for name, q := range map[string]url.Values{
		"no repository": with("repo", ""), "path traversal in repository": with("repo", "../x"), "no SHA": with("sha", ""),
		"option as SHA": with("sha", "--help"), "option as ref": with("ref", "--all"),
	} {
		t.Run(name, func(t *testing.T) { push(n, q, bundle).WantProblem(422, api.CodeInvalid) })
	}
	for name, body := range map[string]string{
		"nothing": "", "truncated header": "# v2", "not a bundle": "PK\x03\x04 a zip file and more of it",
		"unsupported bundle version": "# v4 git bundle\nx",
	} {
		t.Run(name, func(t *testing.T) { push(n, pushQuery(), body).WantProblem(422, api.CodeInvalid) })
	}
	large := bundle + strings.Repeat("x", 1<<20)
	push(n, pushQuery(), large).WantProblem(413, api.CodeTooLarge)
	push(w.Nodes["b"], pushQuery(), large).WantProblem(413, api.CodeTooLarge)
	if got := n.State().BuildCount(); got != 0 {
		t.Errorf("rejected pushes created %d builds", got)
	}
}

func TestPushReplicatesTheBundle(t *testing.T) {
	t.Run("fails if no other node is reachable", func(t *testing.T) {
		w := newWorld(t, nil, "a", "b")
		w.Nodes["b"].Unreachable = true
		resp := push(w.Nodes["a"], pushQuery(), bundle).WantProblem(503, api.CodeNoCopy)
		if resp.Header.Get("Retry-After") == "" || w.Nodes["a"].State().BuildCount() != 0 {
			t.Errorf("the push created a build, or the error has no Retry-After: %s", resp.Body)
		}
	})
	t.Run("single-node cluster keeps one copy", func(t *testing.T) {
		w := newWorld(t, nil, "a")
		var p api.PushResult
		push(w.Nodes["a"], pushQuery(), bundle).Want(201).Decode(&p)
		if p.Copies != 1 || !slices.Equal(p.Nodes, []fsm.NodeID{"a"}) {
			t.Errorf("pushed %+v", p)
		}
	})
}

func TestRequestsAcceptAnyCommitMessage(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	q := pushQuery()
	q.Set("message", "fix:\t"+strings.Repeat("x", 500)+"\n\nbody")
	var pushed api.PushResult
	push(n, q, bundle).Want(201).Decode(&pushed)
	var created api.Build
	n.Call("POST", "/api/v1/builds", `{"repo":"acme/api","clone_url":"https://example.org/acme/api.git","sha":"`+sha+
		`","message":"subject\n\nbody"}`).Want(201).Decode(&created)
	for id, want := range map[fsm.BuildID]string{
		pushed.Build.ID: "fix: " + strings.Repeat("x", 192) + "…", created.ID: "subject",
	} {
		if b, _ := n.State().Build(id); b.Commit.Message != want {
			t.Errorf("build %d has the message %q, want %q", id, b.Commit.Message, want)
		}
	}
}

func TestPushReportsANewRepo(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for _, want := range []bool{true, false} {
		resp := push(w.Nodes["a"], pushQuery(), bundle).Want(201)
		if strings.Contains(resp.Body, `"repo_created":true`) != want {
			t.Errorf("want repo_created to be %t: %s", want, resp.Body)
		}
	}
}
