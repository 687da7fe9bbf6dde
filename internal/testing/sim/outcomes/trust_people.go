package outcomes

// This file lets the developer sign in at a forge, and act as a member of teams instead of with a token.

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// The developer is a member of developerTeam at each provider. The rules name the other two teams only for the
// provider "home", and write them in another letter case than the forge.
const (
	developerTeam = "Acme/Developers"
	approverTeam  = "Acme/Ops"
	adminTeam     = "Acme/Admins"
)

// similarTeams give no rights.
var similarTeams = []string{"Acme/Ops-EU", "Acme/Admins-EU", "Other/Ops", "Other/Admins"}

// account is the developer's account at a sign-in provider.
type account struct {
	Kind  string   `yaml:"kind,omitempty"`       // gitea; empty means github
	Away  bool     `yaml:"away,omitempty"`       // it is at a second provider of that kind
	Teams []string `yaml:"teams,omitempty,flow"` // in addition to developerTeam
}

// signIn adds the providers, and replaces the developer's token with a session.
func (w *world) signIn(ac *account) {
	kind, provider := cmp.Or(ac.Kind, "github"), "home"
	if ac.Away {
		provider = "away"
	}
	for _, name := range []string{"home", "away"} {
		w.configure("PUT /sign-in/providers/"+name, object{
			"kind": kind, "url": w.node.forgeURL + "/" + name, "public_urls": []string{publicURL},
			"client_id": forgetest.ClientID, "client_secret": forgetest.ClientSecret,
		})
		w.configure("POST /sign-in/providers/"+name+"/rules",
			object{"who": "team:acme/developers", "role": fsm.RoleDeveloper, "repos": []string{appRepo}})
	}
	w.configure("POST /sign-in/providers/home/rules", object{"who": "team:ACME/admins", "role": fsm.RoleAdmin})

	server := &forgetest.OAuthServer{Forge: &forgetest.Forge{Kind: kind}}
	server.SignInAs(forgetest.User{
		ID: 7, Login: string(developer), Orgs: []string{"Acme", "Other"}, Teams: append([]string{developerTeam}, ac.Teams...),
	})
	w.node.mount("/"+provider, server)
	w.cookies[developer] = w.followSignIn(provider)
	delete(w.tokens, developer)
}

// followSignIn follows the redirects to a provider and back, and returns the cookies of the session.
func (w *world) followSignIn(provider string) http.Header {
	begun := w.send(stranger, http.MethodGet, request{path: publicURL + "/login/" + provider})
	granted := recorder{httptest.NewRecorder()}
	w.node.serveForge(granted, httptest.NewRequestWithContext(w.ctx, http.MethodGet, begun.Header().Get("Location"), nil))
	ended := w.send(stranger, http.MethodGet, request{path: granted.Header().Get("Location"), header: cookiesOf(begun)})
	if ended.Code != http.StatusSeeOther {
		panic(fmt.Sprintf("a member of %s cannot sign in: status %d", developerTeam, ended.Code))
	}
	return cookiesOf(ended)
}

func cookiesOf(response recorder) http.Header {
	r := http.Request{Header: http.Header{}}
	for _, line := range response.Header().Values("Set-Cookie") {
		if c, err := http.ParseSetCookie(line); err == nil && c.Value != "" {
			r.AddCookie(c)
		}
	}
	return r.Header
}

// isApprover reports whether an actor is one of the approvers of the environment "signing".
func (w *world) isApprover(a actor) bool {
	ac := w.scenario.Account
	return a == owner || a == developer && ac != nil && !ac.Away && slices.Contains(ac.Teams, approverTeam)
}
