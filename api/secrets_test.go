package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/secret"
)

type secretPage struct{ Secrets []api.Secret }

func TestSecrets(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["a"]
	const value = "swordfish-and-more"
	n.Call("PUT", "/api/v1/secrets/TOKEN?repo=acme/api", `{"value":"`+value+`"}`).Want(204)
	n.Call("PUT", "/api/v1/secrets/TOKEN", `{"value":"of all"}`).Want(204)
	n.Call("PUT", "/api/v1/registries/r.example.org:5000?repo=acme/web", `{"username":"ci","password":"`+value+`"}`).Want(204)

	// Read from a follower.
	var page secretPage
	listed := w.Nodes["b"].Call("GET", "/api/v1/secrets", "").Want(200)
	listed.Decode(&page)
	if strings.Contains(listed.Body, value) || len(page.Secrets) != 3 {
		t.Fatalf("secret list %s", listed.Body)
	}
	page = secretPage{}
	n.Call("GET", "/api/v1/secrets?repo=acme/web", "").Want(200).Decode(&page)
	if len(page.Secrets) != 2 || page.Secrets[0].Name+page.Secrets[1].Name != "TOKEN" ||
		page.Secrets[1].Registry != "r.example.org:5000" {
		t.Errorf("secrets for acme/web: %+v", page.Secrets)
	}

	stored, ok := w.Nodes["b"].State().Secret("acme/api", "TOKEN")
	if !ok || strings.Contains(string(stored.Sealed), value) {
		t.Fatalf("stored secret %+v", stored)
	}
	if got, err := apitest.Box(t).Open("acme/api", "TOKEN", stored.Sealed); err != nil || got != value {
		t.Errorf("decrypted to %q, error %v", got, err)
	}

	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=acme/api", "").Want(204)
	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=acme/api", "").WantProblem(404, api.CodeNotFound)
	n.Call("DELETE", "/api/v1/registries/r.example.org:5000", "").WantProblem(404, api.CodeNotFound)
	n.Call("DELETE", "/api/v1/registries/r.example.org:5000?repo=acme/web", "").Want(204)
	page = secretPage{}
	n.Call("GET", "/api/v1/secrets", "").Want(200).Decode(&page)
	if len(page.Secrets) != 1 || page.Secrets[0].Repo != "" {
		t.Errorf("remaining secrets %+v", page.Secrets)
	}
}

func TestSecretRestrictedToImages(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	n := w.Nodes["a"]
	const path, s3 = "/api/v1/secrets/KEY?repo=acme/api", "docker.io/plugins/s3:1.4"
	for _, step := range []struct {
		method, body string
		status       int
		want         string // the images afterwards
	}{
		{"PUT", `{"value":"first","images":["plugins/s3:1.4"]}`, 204, s3},
		{"PUT", `{"value":"second"}`, 204, s3},
		{"PATCH", `{"events":["push"]}`, 204, s3},
		{"PATCH", `{"images":["not an image"]}`, 422, s3},
		{"PATCH", `{"images":["r.example/a","r.example/b"]}`, 204, "r.example/a r.example/b"},
		{"PATCH", `{"images":[]}`, 204, ""},
	} {
		n.Call(step.method, path, step.body).Want(step.status)
		var page secretPage
		n.Call("GET", "/api/v1/secrets", "").Want(200).Decode(&page)
		if r := page.Secrets[0].Restriction; r == nil || strings.Join(r.Images, " ") != step.want {
			t.Errorf("after %s %s: the restriction is %q, want the images %q", step.method, step.body, r, step.want)
		}
	}
}

func TestInvalidSecretsAreRejected(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	for path, body := range map[string]string{
		"/secrets/1TOKEN":                                  `{"value":"x"}`,
		"/secrets/A-B":                                     `{"value":"x"}`,
		"/secrets/NARWHAL_TOKEN":                           `{"value":"x"}`,
		"/secrets/registry%2Fdocker.io":                    `{"value":"x"}`,
		"/secrets/TOKEN":                                   `{"value":""}`,
		"/secrets/LONG":                                    `{"value":"` + strings.Repeat("x", secret.MaxValue+1) + `"}`,
		"/registries/-r.example.org":                       `{"username":"a","password":"b"}`,
		"/registries/r.example.org%2Fpath":                 `{"username":"a","password":"b"}`,
		"/registries/r.example.org":                        `{"username":"a"}`,
		"/secrets/TOKEN?repo=" + strings.Repeat("x", 1025): `{"value":"x"}`,
	} {
		if resp := n.Call("PUT", "/api/v1"+path, body); resp.Status/100 != 4 {
			t.Errorf("%s %.40s: status %d", path, body, resp.Status)
		}
	}
	if n.CallWithoutToken("PUT", "/api/v1/secrets/TOKEN", `{"value":"x"}`).Status != 401 {
		t.Error("setting a secret succeeded without a token")
	}
	for range n.State().Secrets() {
		t.Fatal("an invalid secret was stored")
	}
}

// The body of an invalid request can still contain a secret, so errors must not echo it.
func TestErrorsDoNotEchoSecrets(t *testing.T) {
	w := newWorld(t, nil, "a")
	for name, body := range map[string]string{
		"unknown field": `{"valeu":"hunter22"}`, "wrong type": `{"value":["hunter22"]}`,
		"numeric value": `{"value":"x","password":22222222}`, "broken": `{"value":"hunter22`,
	} {
		for _, path := range []string{"/api/v1/secrets/FOO", "/api/v1/registries/r.example"} {
			if resp := w.Nodes["a"].Call("PUT", path, body); resp.Status < 400 || strings.Contains(resp.Body, "hunter22") ||
				strings.Contains(resp.Body, "22222222") {
				t.Errorf("%s to %s: %d %s", name, path, resp.Status, resp.Body)
			}
		}
	}
}
