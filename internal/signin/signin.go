// Package signin authenticates people at OIDC providers and forges, with the OAuth authorization code flow and PKCE,
// and keeps their groups and permissions up to date.
//
// Invariant: a person is identified only by the provider's stable ID, and a profile has an email address only if the
// provider has verified it.
//
// Start reading at Client.Complete. Package fsm stores the result, and package api serves the redirects.
package signin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/settings"
)

const (
	requestTimeout = 10 * time.Second
	checkTimeout   = 45 * time.Second // all requests for one person
)

// Sealer encrypts values with the cluster's key.
type Sealer interface {
	Seal(repo, name, value string) ([]byte, error)
}

// Opener decrypts the values of a Sealer.
type Opener interface {
	Open(repo, name string, sealed []byte) (string, error)
}

// Client talks to sign-in providers. It is safe for concurrent use.
type Client struct {
	sealer  Sealer
	opener  Opener
	http    *http.Client
	issuers issuerCache
}

// NewClient returns a Client that decrypts client secrets and encrypts people's tokens. If opener is nil, every
// sign-in fails. It trusts the cluster's CA bundle in the state that current returns.
func NewClient(sealer Sealer, opener Opener, current func() *fsm.State) *Client {
	transport := &tlstrust.ReloadingTransport{CABundle: func() string {
		bundle, _ := settings.For(current(), "").Text(settings.CABundle)
		return bundle
	}}
	return &Client{sealer: sealer, opener: opener, http: &http.Client{Transport: transport, Timeout: requestTimeout}}
}

// protocol is the part of sign-in that differs between OIDC and the forges.
type protocol interface {
	// config returns the endpoints and scopes.
	config() oauth2.Config
	// authOptions returns additional parameters of the page on which the person signs in.
	authOptions(nonce string) []oauth2.AuthCodeOption
	// describe returns the owner of token. nonce is empty for a refresh.
	describe(ctx context.Context, token *oauth2.Token, nonce string) (description, error)
	// stored returns the part of token that a later refresh needs, or nil if a refresh is impossible.
	stored(token *oauth2.Token) *oauth2.Token
}

// description is a person's profile from a provider, with hints for a refused sign-in.
type description struct {
	fsm.Profile
	hints []string // reasons why some rules cannot match, as sentences
}

func (c *Client) protocolOf(ctx context.Context, state *fsm.State, p *fsm.SignInProvider) (protocol, error) {
	switch {
	case c.opener == nil:
		return nil, errors.New("this node cannot decrypt secrets")
	case p.Kind == fsm.SignInOIDC:
		return c.openOIDC(ctx, p)
	}
	return forgeProtocol{p, state, c.http.Transport}, nil
}

// open returns a provider's protocol and its OAuth client.
func (c *Client) open(ctx context.Context, state *fsm.State, p *fsm.SignInProvider) (protocol, *oauth2.Config, error) {
	proto, err := c.protocolOf(ctx, state, p)
	if err != nil {
		return nil, nil, err
	}
	config := proto.config()
	config.ClientID = p.ClientID
	if config.ClientSecret, err = c.opener.Open("", p.SealedFor(), p.Sealed); err != nil {
		return nil, nil, fmt.Errorf("decrypt the client secret: %w", err)
	}
	return proto, &config, nil
}

// withHTTP returns a context that has a deadline, and makes the OAuth and OIDC libraries use c's HTTP client.
func (c *Client) withHTTP(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, c.http), checkTimeout)
}

// Check returns an error if an OIDC provider's discovery document is unavailable or does not match its URL.
func (c *Client) Check(ctx context.Context, p *fsm.SignInProvider) error {
	if p.Kind != fsm.SignInOIDC {
		return nil
	}
	ctx, cancel := c.withHTTP(ctx)
	defer cancel()
	_, err := c.issuers.discover(ctx, p.URL)
	return err
}

// CallbackURL returns the redirect URI of a provider, given one of its public URLs.
func CallbackURL(publicURL, provider string) string {
	return publicURL + "/login/" + provider + "/callback"
}

// Attempt is one sign-in at a provider.
type Attempt struct {
	Provider  *fsm.SignInProvider
	PublicURL string // one of Provider.PublicURLs
	Flow      access.Flow
}

// AuthURL returns the provider's page on which the person signs in.
func (c *Client) AuthURL(ctx context.Context, state *fsm.State, a Attempt) (string, error) {
	ctx, cancel := c.withHTTP(ctx)
	defer cancel()
	proto, config, err := c.open(ctx, state, a.Provider)
	if err != nil {
		return "", err
	}
	config.RedirectURL = CallbackURL(a.PublicURL, a.Provider.Name)
	options := append(proto.authOptions(a.Flow.Nonce), oauth2.S256ChallengeOption(a.Flow.Verifier))
	return config.AuthCodeURL(a.Flow.State, options...), nil
}

// Complete exchanges the code from the provider's callback for the person who signed in. It does not check whether
// the person is allowed. hints describes the missing claims that the rules need, for the message of a refusal.
func (c *Client) Complete(ctx context.Context, state *fsm.State, a Attempt, code string,
) (person *fsm.Person, hints []string, err error) {
	ctx, cancel := c.withHTTP(ctx)
	defer cancel()
	proto, config, err := c.open(ctx, state, a.Provider)
	if err != nil {
		return nil, nil, err
	}
	config.RedirectURL = CallbackURL(a.PublicURL, a.Provider.Name)
	token, err := exchange(ctx, *config, code, a.Flow.Verifier)
	if err != nil {
		return nil, nil, fmt.Errorf("exchange the code: %w", err)
	}
	d, err := proto.describe(ctx, token, a.Flow.Nonce)
	if err != nil {
		return nil, nil, err
	}
	person = &fsm.Person{Provider: a.Provider.Name, Profile: bounded(d.Profile, namedGroups(state, a.Provider))}
	person.Sealed, err = c.seal(person, proto.stored(token))
	return person, d.hints, err
}

// ErrOfflineAccess is returned by Client.Complete when the provider refuses the scope offline_access, as Keycloak does
// for a user without the role of that name.
var ErrOfflineAccess = errors.New("the provider refuses the scope offline_access")

// exchange returns the tokens for a code. If the method of client authentication is unknown, it tries both. The
// library would report only the second error, which says that the code was already used.
func exchange(ctx context.Context, config oauth2.Config, code, verifier string) (token *oauth2.Token, err error) {
	styles := []oauth2.AuthStyle{config.Endpoint.AuthStyle}
	if styles[0] == oauth2.AuthStyleAutoDetect {
		styles = []oauth2.AuthStyle{oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams}
	}
	var failures []error
	for _, style := range styles {
		config.Endpoint.AuthStyle = style
		if token, err = config.Exchange(ctx, code, oauth2.VerifierOption(verifier)); err == nil {
			return token, nil
		}
		failure, ok := errors.AsType[*oauth2.RetrieveError](err)
		if ok && failure.ErrorCode == "not_allowed" && slices.Contains(config.Scopes, oidc.ScopeOfflineAccess) {
			return nil, fmt.Errorf("%w: %w", ErrOfflineAccess, err)
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

func (c *Client) seal(person *fsm.Person, token *oauth2.Token) ([]byte, error) {
	if token == nil {
		return nil, nil
	}
	data, err := json.Marshal(token)
	if err != nil {
		return nil, fmt.Errorf("encode the provider's tokens: %w", err)
	}
	return c.sealer.Seal("", person.SealedFor(), string(data))
}

// errRejected is returned when an OIDC provider's UserInfo endpoint does not accept a person's token.
var errRejected = errors.New("the provider has revoked the sign-in")

// isRejection reports whether err means that the provider no longer accepts a person. Any other error is an outage.
func isRejection(err error) bool {
	if failure, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return failure.ErrorCode == "invalid_grant" || failure.ErrorCode == "bad_refresh_token" // GitHub's
	}
	return errors.Is(err, errRejected) || forge.Denied(err)
}

// Refresh asks the provider for a person's current profile. The command must be proposed even if there is an error,
// because the provider may have replaced the refresh token. It is nil if there is nothing to store.
func (c *Client) Refresh(ctx context.Context, state *fsm.State, person *fsm.Person) (*fsm.RefreshPerson, error) {
	ctx, cancel := c.withHTTP(ctx)
	defer cancel()
	result := &fsm.RefreshPerson{Person: person.ID(), Index: person.Index}
	err := c.refresh(ctx, state, person, result)
	result.Rejected = isRejection(err)
	if err != nil && !result.Rejected && result.Sealed == nil {
		return nil, err
	}
	return result, err
}

func (c *Client) refresh(ctx context.Context, state *fsm.State, person *fsm.Person, result *fsm.RefreshPerson) error {
	provider, _ := state.SignInProvider(person.Provider)
	proto, config, err := c.open(ctx, state, provider)
	if err != nil {
		return err
	}
	var old oauth2.Token
	text, err := c.opener.Open("", person.SealedFor(), person.Sealed)
	if err != nil || json.Unmarshal([]byte(text), &old) != nil {
		return errors.New("cannot decrypt the provider's tokens")
	}
	token, err := config.TokenSource(ctx, &old).Token()
	if err != nil {
		return fmt.Errorf("refresh the access token: %w", err)
	}
	if token.AccessToken != old.AccessToken {
		if result.Sealed, err = c.seal(person, proto.stored(token)); err != nil {
			return err
		}
	}
	d, err := proto.describe(ctx, token, "")
	if err == nil {
		result.Profile = new(bounded(d.Profile, namedGroups(state, provider)))
	}
	return err
}

// bounded cuts a profile to the limits of the state. It keeps the groups in isNamed first.
func bounded(profile fsm.Profile, isNamed map[string]bool) fsm.Profile {
	var named, others []string
	for _, group := range slices.Compact(slices.Sorted(slices.Values(profile.Groups))) {
		switch {
		case !Printable(group):
		case isNamed[group]:
			named = append(named, group)
		default:
			others = append(others, group)
		}
	}
	groups := append(named, others...)
	profile.Groups = groups[:min(len(groups), fsm.MaxProfileGroups)]
	profile.Permissions = profile.Permissions[:min(len(profile.Permissions), fsm.MaxProfilePermissions)]
	return profile
}
