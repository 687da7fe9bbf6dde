package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestWorkerTokens(t *testing.T) {
	const path = "/api/v1/worker-tokens"
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	n := w.Nodes["a"]
	body := `{"name": "office", "trust": ["fork"], "labels": {"gpu": "yes"}, "allow": ["docker"], "ephemeral": true}`
	var created, again api.CreatedWorkerToken
	n.Call("POST", path, body, "Idempotency-Key", "k").Want(201).Decode(&created)
	n.Call("POST", path, body, "Idempotency-Key", "k").Want(201).Decode(&again)
	if again.Secret != created.Secret {
		t.Error("a repeated request returned another token")
	}
	parsed, err := tunnel.ParseToken(created.Secret)
	if err != nil {
		t.Fatal(err)
	}
	if stored, ok := n.State().WorkerToken(parsed.ID()); !ok || stored.Labels["gpu"] != "yes" || !stored.Ephemeral {
		t.Errorf("the state has %+v for the token", stored)
	}
	if !strings.HasSuffix(created.Command, "--ephemeral --allow docker") {
		t.Errorf("command %q lacks the token's options", created.Command)
	}
	n.CallWithoutToken("GET", "/api/v1/whoami", "", "Authorization", "Bearer "+created.Secret).Want(401)

	n.Call("POST", path, body).WantProblem(409, api.CodeConflict)
	n.Call("POST", path, strings.Replace(body, "fork", "protected", 1), "Idempotency-Key", "k").
		WantProblem(409, api.CodeConflict)
	for _, invalid := range []string{
		`{"name": "b"}`, `{"name": "b", "trust": []}`, `{"name": "b", "trust": ["root"]}`,
		`{"name": "b", "trust": ["fork", "protected"]}`, `{"name": "B", "trust": ["fork"]}`,
		`{"name": "b", "trust": ["fork"], "expires_in": "-1h"}`, `{"name": "b", "trust": ["fork"], "allow": ["all"]}`,
	} {
		n.Call("POST", path, invalid).WantProblem(422, api.CodeInvalid)
	}

	list := n.Call("GET", path, "").Want(200).Body
	if !strings.Contains(list, created.ID) || strings.Contains(list, created.Secret) || strings.Contains(list, "digest") {
		t.Errorf("list = %s, want the token without its secret", list)
	}
	n.Call("DELETE", path+"/office", "").Want(204)
	n.Call("DELETE", path+"/office", "").WantProblem(404, api.CodeNotFound)
	n.Call("POST", path, body).Want(201).Decode(&again)
	n.Call("DELETE", path+"/"+created.ID, "").WantProblem(404, api.CodeNotFound)
	n.Call("DELETE", path+"/"+again.ID, "").Want(204)
}
