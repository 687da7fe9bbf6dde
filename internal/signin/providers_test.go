package signin_test

// This file tests the ways in which Okta, Entra ID and Keycloak differ from other OIDC providers.

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/signin"
)

func TestVerificationOnlyInUserInfo(t *testing.T) {
	c := newCluster(t)
	p := c.addIssuer()
	c.allow("email:*@acme.test", "")
	p.change(func() {
		delete(p.idClaims, "email_verified")
		p.userInfo = claims{"sub": "17", "email": "alice@acme.test", "email_verified": true}
	})
	b := c.signIn()
	c.refreshAfter(signin.RefreshInterval)
	b.wantRoles(aliceReads)

	// UserInfo adds no groups to those of the ID token.
	c.allow("group:ops", fsm.RoleAdmin)
	p.change(func() { p.userInfo["groups"] = []string{"ops"} })
	c.signIn().wantRoles(aliceReads)

	// Without the address, a group rule would admit the person under another name.
	c.allow("group:eng", "")
	p.change(func() { p.disabled = true })
	c.newBrowser().trySignIn().Want(502)
}

func TestGroupRulesDoNotDependOnUserInfo(t *testing.T) {
	c := newCluster(t)
	p := c.addIssuer()
	c.allow("group:eng", "")
	c.allow("group:ops", fsm.RoleAdmin)
	for _, info := range []claims{
		{"sub": "17", "email": "alice@acme.test", "email_verified": true, "groups": "ops"},
		{"sub": 17}, // malformed
	} {
		p.change(func() {
			delete(p.idClaims, "email_verified")
			p.userInfo = info
		})
		c.signIn().wantRoles("sso:#4523540f15 [{reader []}]")
	}
}

func TestApproverKeepsNameWithoutAddress(t *testing.T) {
	c := newCluster(t)
	c.addIssuer()
	c.allow("email:*@acme.test", fsm.RoleDeveloper)
	c.addBuild("https://git.test", "acme/api")

	b := c.signIn()
	b.wantApproval("sso:alice#0000000000", 403)
	b.wantApproval("other:alice#4523540f15", 403)
	b.wantApproval("sso:alice#4523540f15", 200)
}

func TestEntraID(t *testing.T) {
	c := newCluster(t)
	p := c.addIssuer()
	c.allow("email:*@acme.test", "")
	c.allow("group:eng", "")
	p.change(func() {
		p.idClaims = claims{
			"sub": "17", "email": "alice@acme.test", "_claim_names": claims{"groups": "src1"},
			"_claim_sources": claims{"src1": claims{"endpoint": p.URL + "/groups"}},
		}
	})
	refusal := c.newBrowser().trySignIn().Want(403)
	wantText(t, refusal, "xms_edov")
	wantText(t, refusal, "200 groups")

	p.change(func() { p.idClaims["xms_edov"], p.idClaims["_claim_names"] = false, nil })
	if body := c.newBrowser().trySignIn().Want(403).Body; strings.Contains(body, "200 groups") {
		t.Errorf("the refusal names a cause that does not apply:\n%s", body)
	}
	p.change(func() { p.idClaims["xms_edov"] = true })
	c.signIn().wantRoles(aliceReads)
	p.change(func() { p.idClaims["email_verified"] = false })
	c.newBrowser().trySignIn().Want(403)
}

func TestKeycloakRefusesOfflineAccess(t *testing.T) {
	c := newCluster(t)
	p := c.addIssuer()
	p.change(func() {
		p.refusesOffline, p.discovery = true, claims{
			"scopes_supported":                      []string{"openid", "offline_access"},
			"token_endpoint_auth_methods_supported": []string{"client_secret_basic", "client_secret_post"},
		}
	})
	c.allow("group:eng", "")
	c.a.Call("PUT", providers+"/sso", `{}`).Want(200) // reads the discovery document again
	b := c.newBrowser()
	wantText(t, b.trySignIn().Want(403), "narwhal sign-in set sso --scopes openid,profile,email")
	wantText(t, b.get(c.a, b.authorize("/")+"&error=invalid_scope").Want(403), "--scopes")
	c.a.Call("PUT", providers+"/sso", `{"scopes": ["openid", "profile", "email"]}`).Want(200)
	c.signIn().wantRoles(aliceReads)

	p.change(func() { p.secretInForm = true })
	c.signIn()
}
