package api_test

import (
	"testing"
)

func TestOtherSpellingsOfARepository(t *testing.T) {
	_, n := newNotificationWorld(t)
	n.Call("PUT", "/api/v1/secrets/TOKEN?repo=ACME/web", `{"value":"stored before the repository"}`).Want(204)
	n.Call("POST", "/api/v1/repos", `{"clone_url":"https://forge.test/acme/web.git"}`).Want(201)

	n.Call("GET", "/api/v1/repos/Acme/Web.git", "").Want(200)
	n.Call("GET", "/badges/Acme/Web.svg", "").Want(200)
	n.Call("PATCH", "/api/v1/repos/Acme/Web", `{"settings":{"pipeline-path":"ci.yml"}}`).Want(200)
	n.Call("PUT", "/api/v1/secrets/TOKEN?repo=Acme/Web.git", `{"value":"a value"}`).Want(204)
	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=ACME/web", "").Want(204)

	var scopes []string
	for secret := range n.State().Secrets() {
		scopes = append(scopes, secret.Repo)
	}
	if len(scopes) != 1 || scopes[0] != "acme/web" {
		t.Errorf("the secrets are for %q, want only acme/web", scopes)
	}
}
