package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/duration"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/signin"
)

const (
	defaultSessionLifetime = 7 * 24 * time.Hour
	minSessionLifetime     = 5 * time.Minute
	maxSessionLifetime     = 90 * 24 * time.Hour
)

// SignInProvider is an OIDC provider or a forge through which people sign in. It never includes the client secret.
type SignInProvider struct {
	Name            string         `json:"name" doc:"Prefix of its people's names, as in NAME:alice"`
	Kind            fsm.SignInKind `json:"kind"`
	URL             string         `json:"url"`
	ClientID        string         `json:"client_id"`
	PublicURLs      []string       `json:"public_urls"`
	CallbackURLs    []string       `json:"callback_urls" doc:"Redirect URIs to register at the provider"`
	Scopes          []string       `json:"scopes,omitempty"`
	GroupsClaim     string         `json:"groups_claim,omitempty"`
	SessionLifetime string         `json:"session_lifetime" example:"168h0m0s"`
	Rules           []SignInRule   `json:"rules" doc:"Rules that allow people to sign in. If it is empty, sign-in is disabled"`
	By              string         `json:"by"`
	At              time.Time      `json:"at"`
}

// NewSignInProvider is a request to add or change a provider. If the provider exists, absent fields keep their values.
type NewSignInProvider struct {
	Kind            fsm.SignInKind `json:"kind,omitempty" enum:"oidc,github,gitlab,gitea,forgejo" doc:"Default oidc; cannot change"`
	URL             string         `json:"url,omitempty" maxLength:"2048" doc:"The OIDC issuer, or the forge's start page; cannot change"`
	ClientID        string         `json:"client_id,omitempty" maxLength:"255"`
	ClientSecret    string         `json:"client_secret,omitempty" maxLength:"4096"`
	PublicURLs      []string       `json:"public_urls,omitempty" maxItems:"10" doc:"Base URLs at which browsers reach the cluster; default: the cluster's URL"`
	Scopes          []string       `json:"scopes,omitzero" maxItems:"20" doc:"OAuth scopes to request; an empty list selects the default ones"`
	GroupsClaim     string         `json:"groups_claim,omitempty" maxLength:"255" doc:"OIDC claim that lists a person's groups; default groups"`
	SessionLifetime string         `json:"session_lifetime,omitempty" maxLength:"40" doc:"From 5m to 2160h; default 168h"`
	AllowHTTP       bool           `json:"allow_http,omitempty" doc:"Accept a provider URL without HTTPS"`
}

func providerView(p *fsm.SignInProvider) SignInProvider {
	v := SignInProvider{
		Name: p.Name, Kind: p.Kind, URL: p.URL, ClientID: p.ClientID, PublicURLs: p.PublicURLs, Scopes: p.Scopes,
		GroupsClaim: p.GroupsClaim, SessionLifetime: p.Lifetime.String(), Rules: []SignInRule{}, By: p.By, At: p.At,
	}
	for _, base := range p.PublicURLs {
		v.CallbackURLs = append(v.CallbackURLs, signin.CallbackURL(base, p.Name))
	}
	for _, rule := range p.Allow {
		v.Rules = append(v.Rules, ruleView(rule))
	}
	return v
}

// providerHandler manages sign-in providers and their rules.
type providerHandler struct {
	client   *signin.Client
	sealer   Sealer
	proposer *proposer
	state    State
	address  publicAddress
}

const providersPath = prefix + "/sign-in/providers"

func (h *providerHandler) register(reg *registrar) {
	tags := []string{"sign-in"}
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-sign-in-providers", Method: http.MethodGet, Path: providersPath, Tags: tags,
		Summary: "List the sign-in providers and their rules", Middlewares: reg.withETag(fromState),
	}, h.list)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-sign-in-provider", Method: http.MethodPut, Path: providersPath + "/{name}", Tags: tags,
		Summary:     "Add or change a sign-in provider",
		Description: "Sign-in is disabled until the provider has a rule. A new client ID ends its sessions.",
		// Not redirected, so that the default public URL is the one that the client used.
		Middlewares: reg.routed(proxyToLeader), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.set)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-sign-in-provider", Method: http.MethodDelete, Path: providersPath + "/{name}", Tags: tags,
		Summary: "Remove a sign-in provider and end its sessions", DefaultStatus: http.StatusNoContent,
		Middlewares: reg.routed(leaderWrite),
	}, h.remove)
}

// SignInProviderList is a page of providers.
type SignInProviderList struct {
	Providers []SignInProvider `json:"providers"`
	Next      string           `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
}

func (h *providerHandler) list(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *struct{ Body SignInProviderList }, err error) {
	var all []SignInProvider
	for p := range stateOf(ctx).SignInProviders() {
		all = append(all, providerView(p))
	}
	out = &struct{ Body SignInProviderList }{}
	out.Body.Providers, out.Body.Next, err = pageOf(all, in.PageInput, func(p SignInProvider) string { return p.Name })
	return out, err
}

// ProviderInput holds the name of a sign-in provider.
type ProviderInput struct {
	Name string `path:"name" maxLength:"255" example:"okta"`
}

func (in ProviderInput) find(state *fsm.State) (*fsm.SignInProvider, error) {
	p, ok := state.SignInProvider(in.Name)
	if !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound,
			"sign-in provider %.40q not found: see `narwhal sign-in list`", in.Name)
	}
	return p, nil
}

type providerOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  SignInProvider
}

// change proposes a command and returns the changed provider.
func (h *providerHandler) change(ctx context.Context, in ProviderInput, c fsm.Command) (*providerOutput, error) {
	result, err := h.proposer.change(ctx, c)
	if err != nil {
		return nil, err
	}
	p, err := in.find(h.state.State())
	if err != nil {
		return nil, err
	}
	return &providerOutput{result.Index, providerView(p)}, nil
}

func invalidField(name, format string, args ...any) *Problem {
	return problem(http.StatusUnprocessableEntity, CodeInvalid, name+": "+format, args...)
}

func (h *providerHandler) set(ctx context.Context, in *struct {
	ProviderInput
	OriginInput
	Body NewSignInProvider
},
) (*providerOutput, error) {
	if err := fsm.CheckProviderName(in.Name); err != nil {
		return nil, invalidField("name", "%s", strings.TrimPrefix(err.Error(), fsm.ErrInvalid.Error()+": "))
	}
	p := fsm.SignInProvider{Name: in.Name, Lifetime: defaultSessionLifetime}
	if old, ok := stateOf(ctx).SignInProvider(in.Name); ok {
		p = *old
	} else if len(in.Body.PublicURLs) == 0 {
		in.Body.PublicURLs = []string{h.address.forOrigin(in.origin)}
	}
	if problem := cmp.Or(in.Body.applyServer(&p), in.Body.applyOptions(&p)); problem != nil {
		return nil, problem
	}
	p.Allow, p.By = nil, callerOf(ctx).Name
	var err error
	if in.Body.ClientSecret != "" {
		p.Sealed, err = h.sealer.Seal("", p.SealedFor(), in.Body.ClientSecret)
	}
	switch {
	case p.ClientID == "":
		return nil, invalidField("client_id", "required; register narwhal as an application at the provider to get one")
	case err != nil:
		return nil, invalidField("client_secret", "%s", err)
	case len(p.Sealed) == 0:
		return nil, invalidField("client_secret", "required")
	}
	if err := h.client.Check(ctx, &p); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeRemoteFailed, "url: %s", err)
	}
	return h.change(ctx, in.ProviderInput, fsm.Command{SetSignInProvider: &fsm.SetSignInProvider{Provider: p}})
}

// applyServer sets the kind and URL of a new provider, or checks that those of an existing one are unchanged.
func (n NewSignInProvider) applyServer(p *fsm.SignInProvider) *Problem {
	kind, text := cmp.Or(n.Kind, p.Kind, fsm.SignInOIDC), cmp.Or(n.URL, p.URL)
	if kind == "forgejo" {
		kind = fsm.SignInGitea
	}
	if kind != fsm.SignInOIDC { // an issuer must match exactly
		text = strings.TrimRight(text, "/")
	}
	if p.URL != "" {
		if kind != p.Kind || text != p.URL {
			return invalidField("url", "%s is the %s provider at %s, which cannot change; "+
				"remove it first, or use another name", p.Name, p.Kind, p.URL)
		}
		return nil
	}
	u, ok := parseBaseURL(text)
	switch {
	case !ok:
		return invalidField("url", "want the provider's URL, such as https://id.example.com, without a user or a query")
	case u.Scheme == "http" && !origin.IsLoopback(text) && !n.AllowHTTP:
		return invalidField("url",
			"without HTTPS, an attacker on the network can sign in as any user; use HTTPS, or set --allow-http")
	}
	p.Kind, p.URL = kind, text
	return nil
}

func (n NewSignInProvider) applyOptions(p *fsm.SignInProvider) *Problem {
	p.ClientID, p.GroupsClaim = cmp.Or(n.ClientID, p.ClientID), cmp.Or(n.GroupsClaim, p.GroupsClaim)
	if n.GroupsClaim != "" && p.Kind != fsm.SignInOIDC {
		return invalidField("groups_claim", "only OIDC providers have claims")
	}
	if n.Scopes != nil {
		p.Scopes = strings.Fields(strings.Join(n.Scopes, " "))
	}
	if n.SessionLifetime != "" {
		d, err := duration.Parse(n.SessionLifetime)
		if err != nil || d < minSessionLifetime || d > maxSessionLifetime {
			return invalidField("session_lifetime", "want a duration from 5m to 2160h, such as 24h")
		}
		p.Lifetime = d
	}
	if len(n.PublicURLs) > 0 {
		p.PublicURLs = nil
	}
	for _, text := range n.PublicURLs {
		u, ok := parseBaseURL(strings.TrimRight(text, "/"))
		if !ok || u.Path != "" {
			return invalidField("public_urls", "want the cluster's URL without a path, such as https://ci.example.com")
		}
		defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme] // browsers omit it
		p.PublicURLs = append(p.PublicURLs, u.Scheme+"://"+strings.TrimSuffix(strings.ToLower(u.Host), defaultPort))
	}
	return nil
}

func parseBaseURL(text string) (u *url.URL, ok bool) {
	u, err := url.Parse(text)
	return u, err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && u.User == nil &&
		!strings.ContainsAny(text, "?#")
}

func (h *providerHandler) remove(ctx context.Context, in *ProviderInput) (*indexOutput, error) {
	if _, err := in.find(stateOf(ctx)); err != nil {
		return nil, err
	}
	remove := &fsm.RemoveSignInProvider{Name: in.Name, By: callerOf(ctx).Name}
	return h.proposer.change(ctx, fsm.Command{RemoveSignInProvider: remove})
}
