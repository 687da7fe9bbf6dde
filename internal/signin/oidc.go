package signin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// discoveryTTL is how long a provider's discovery document is cached. Signing keys are fetched when they change.
const discoveryTTL = time.Hour

// issuerCache holds the discovery documents of OIDC providers, by issuer.
type issuerCache struct {
	mu      sync.Mutex
	entries map[string]cachedIssuer
}

type cachedIssuer struct {
	*oidc.Provider
	expires time.Time
}

func (c *issuerCache) get(ctx context.Context, url string) (*oidc.Provider, error) {
	c.mu.Lock()
	cached := c.entries[url]
	c.mu.Unlock()
	if time.Now().Before(cached.expires) {
		return cached.Provider, nil
	}
	return c.discover(ctx, url)
}

func (c *issuerCache) discover(ctx context.Context, url string) (*oidc.Provider, error) {
	issuer, err := oidc.NewProvider(ctx, url)
	if mismatch, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok {
		return nil, fmt.Errorf("the provider's issuer is %.200q; use exactly that URL", mismatch.Discovered)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s/.well-known/openid-configuration: %s",
			strings.TrimSuffix(url, "/"), display.Line(err.Error(), 200))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = make(map[string]cachedIssuer)
	}
	c.entries[url] = cachedIssuer{issuer, time.Now().Add(discoveryTTL)}
	return issuer, nil
}

// oidcProtocol implements protocol for OpenID Connect.
type oidcProtocol struct {
	issuer   *oidc.Provider
	provider *fsm.SignInProvider
}

func (c *Client) openOIDC(ctx context.Context, p *fsm.SignInProvider) (protocol, error) {
	issuer, err := c.issuers.get(ctx, p.URL)
	return oidcProtocol{issuer, p}, err
}

// config requests groups and a refresh token only if the provider lists their scopes, because some providers reject
// unknown scopes.
func (o oidcProtocol) config() oauth2.Config {
	var supported struct {
		Scopes      []string `json:"scopes_supported"`
		AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
	}
	_ = o.issuer.Claims(&supported) // a malformed list counts as empty
	config := oauth2.Config{Endpoint: o.issuer.Endpoint(), Scopes: o.provider.Scopes}
	if len(config.Scopes) == 0 {
		config.Scopes = []string{"profile", "email"}
		for _, scope := range []string{"groups", oidc.ScopeOfflineAccess} {
			if slices.Contains(supported.Scopes, scope) {
				config.Scopes = append(config.Scopes, scope)
			}
		}
	}
	if !slices.Contains(config.Scopes, oidc.ScopeOpenID) {
		config.Scopes = append([]string{oidc.ScopeOpenID}, config.Scopes...)
	}
	if !slices.Contains(supported.AuthMethods, "client_secret_post") {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInHeader // otherwise the library tries both methods
	}
	return config
}

// stored omits the access token, so that each refresh gets a new ID token with the current groups.
func (oidcProtocol) stored(token *oauth2.Token) *oauth2.Token {
	if token.RefreshToken == "" {
		return nil
	}
	return &oauth2.Token{RefreshToken: token.RefreshToken}
}

// profile reads the ID token, and the UserInfo endpoint for claims that the ID token lacks.
func (o oidcProtocol) profile(ctx context.Context, token *oauth2.Token, nonce string) (fsm.Profile, error) {
	id, err := o.idClaims(ctx, token, nonce)
	if err != nil {
		return fsm.Profile{}, err
	}
	groupsClaim := cmp.Or(o.provider.GroupsClaim, "groups")
	var info claims
	if o.issuer.UserInfoEndpoint() != "" && (id.find(groupsClaim) == nil || id.text("email") == "") {
		response, err := o.issuer.UserInfo(ctx, oauth2.StaticTokenSource(token))
		if err == nil {
			err = response.Claims(&info)
		} else if strings.HasPrefix(err.Error(), "401 ") { // the library reports the status only as text
			err = errRejected
		}
		if err != nil {
			return fsm.Profile{}, fmt.Errorf("read the UserInfo endpoint: %w", err)
		}
		if id != nil && response.Subject != id.text("sub") {
			return fsm.Profile{}, errors.New("the UserInfo endpoint and the ID token have different subjects")
		}
	}
	p := fsm.Profile{
		Subject: cmp.Or(id.text("sub"), info.text("sub")), Email: cmp.Or(id.verifiedEmail(), info.verifiedEmail()),
		Groups: append(id.list(groupsClaim), info.list(groupsClaim)...),
	}
	if !Printable(p.Subject) {
		return fsm.Profile{}, errors.New("the provider sent no valid subject")
	}
	p.Login = cmp.Or(p.Email, unverifiedLogin(cmp.Or(id.text("preferred_username"), info.text("preferred_username")), p.Subject))
	return p, nil
}

// idClaims verifies the ID token and returns its claims. They are nil if a refresh returned no ID token.
func (o oidcProtocol) idClaims(ctx context.Context, token *oauth2.Token, nonce string) (claims, error) {
	raw, _ := token.Extra("id_token").(string)
	if raw == "" && nonce == "" {
		return nil, nil
	}
	idToken, err := o.issuer.Verifier(&oidc.Config{ClientID: o.provider.ClientID}).Verify(ctx, raw)
	if err != nil {
		return nil, fmt.Errorf("verify the ID token: %w", err)
	}
	if nonce != "" && idToken.Nonce != nonce {
		return nil, errors.New("the ID token has the nonce of another sign-in")
	}
	var c claims
	err = idToken.Claims(&c)
	return c, err
}

// unverifiedLogin returns the name of a person without a verified email address. People can often choose their user
// name, and it need not be unique, so a digest of the subject is appended.
func unverifiedLogin(username, subject string) string {
	sum := sha256.Sum256([]byte(subject))
	return strings.Join(strings.Fields(display.Line(username, 64)), "_") + "#" + hex.EncodeToString(sum[:5])
}

// claims are the claims of an ID token or a UserInfo response.
type claims map[string]json.RawMessage

// find returns a claim, or nil. If there is none with the exact name, dots select nested objects.
func (c claims) find(name string) json.RawMessage {
	if value, ok := c[name]; ok {
		return value
	}
	var nested claims
	if outer, inner, ok := strings.Cut(name, "."); ok && json.Unmarshal(c[outer], &nested) == nil {
		return nested.find(inner)
	}
	return nil
}

// text returns a claim if it is a string.
func (c claims) text(name string) (text string) {
	_ = json.Unmarshal(c.find(name), &text)
	return text
}

// list returns a claim that is a list of strings or one string.
func (c claims) list(name string) (list []string) {
	if one := c.text(name); one != "" {
		return []string{one}
	}
	_ = json.Unmarshal(c.find(name), &list)
	return list
}

// verifiedEmail returns the email address in lower case, or "" unless the provider has verified it.
func (c claims) verifiedEmail() string {
	verified := string(c["email_verified"]) == "true" || c.text("email_verified") == "true"
	if email := c.text("email"); verified && emailPattern.MatchString(email) {
		return strings.ToLower(email)
	}
	return ""
}
