package api

import (
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/duration"
)

// Token describes an API token. The secret appears only in the response that creates the token.
type Token struct {
	ID      string    `json:"id" doc:"Unique ID; a later token with the same name has a different ID"`
	Name    string    `json:"name" doc:"Name shown in timelines and the audit log"`
	Role    fsm.Role  `json:"role" enum:"reader,developer,admin"`
	Repos   []string  `json:"repos,omitempty" doc:"Repositories that the token is limited to; if absent, it covers all repositories and the cluster"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`
	Expires time.Time `json:"expires,omitzero" doc:"Expiry time; absent if the token never expires"`
}

func tokenView(t *fsm.APIToken) Token {
	return Token{ID: t.ID(), Name: t.Name, Role: t.Role, Repos: t.Repos, By: t.By, At: t.At, Expires: t.Expires}
}

// tokenHandler manages API tokens.
type tokenHandler struct {
	*responder
	auth     *access.Auth
	proposer *proposer
	state    State
	now      func() time.Time
}

func (h *tokenHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-tokens", Method: http.MethodGet, Path: prefix + "/tokens", Tags: []string{"tokens"},
		Summary:     "List API tokens by name",
		Description: "The list does not include the cluster's built-in token, which is in each node's data directory.",
		Middlewares: reg.withETag(fromState),
	}, h.listTokens)
	huma.Register(reg.api, huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: prefix + "/tokens", Tags: []string{"tokens"},
		DefaultStatus: http.StatusCreated,
		Summary:       "Create an API token",
		Description:   "Only this response contains the secret. The cluster stores only its SHA-256.",
		Middlewares:   reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.createToken)
	huma.Register(reg.api, huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: prefix + "/tokens/{name}",
		Tags: []string{"tokens"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Revoke an API token",
		Description: "The token can be given by name or ID. Sessions that were created with it end on every node.",
		Middlewares: reg.routed(leaderWrite),
	}, h.revokeToken)
}

type tokenList struct {
	Body struct {
		Tokens []Token `json:"tokens"`
		Next   string  `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *tokenHandler) listTokens(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *tokenList, err error) {
	var all []Token
	for t := range stateOf(ctx).APITokens() {
		all = append(all, tokenView(t))
	}
	out = &tokenList{}
	out.Body.Tokens, out.Body.Next, err = pageOf(all, in.PageInput, func(t Token) string { return t.Name })
	return out, err
}

// NewToken is a request to create a token.
type NewToken struct {
	Name      string   `json:"name" maxLength:"63" example:"dashboard"`
	Role      fsm.Role `json:"role" enum:"reader,developer,admin"`
	Repos     []string `json:"repos,omitempty" maxItems:"100" doc:"Repositories to limit the token to, by name or as a pattern such as acme/*; if absent, it covers all repositories and the cluster"`
	ExpiresIn string   `json:"expires_in,omitempty" example:"30d" doc:"Lifetime of the token; if absent, it is valid until revoked"`
}

// CreatedToken is a new token with its secret.
type CreatedToken struct {
	Token
	Secret string `json:"token" doc:"Secret to send as Authorization: Bearer. It cannot be retrieved later"`
}

type createdTokenOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  CreatedToken
}

func (h *tokenHandler) createToken(ctx context.Context, in *struct {
	Idempotency
	Body NewToken
},
) (*createdTokenOutput, error) {
	caller := callerOf(ctx)
	secret, digest := h.auth.NewToken(caller, in.Key)
	token := fsm.APIToken{Digest: digest, Name: in.Body.Name, Role: in.Body.Role, Repos: in.Body.Repos, By: caller.Name}
	var err error
	if token.Expires, err = expiryOf(in.Body.ExpiresIn, h.now()); err != nil {
		return nil, err
	}
	result, err := h.proposer.Propose(ctx, fsm.Command{AddGrant: &fsm.AddAPIToken{Grant: token}})
	switch {
	case errors.Is(err, fsm.ErrTokenConflict):
		return nil, problem(http.StatusConflict, CodeConflict, "%s", err)
	case err != nil:
		return nil, h.asProblem(err)
	}
	stored, ok := h.state.State().APIToken(digest)
	if !ok {
		return nil, problem(http.StatusConflict, CodeConflict, "token %.63q was revoked after it was created", token.Name)
	}
	if stored.Role != token.Role || !slices.Equal(stored.Repos, token.Repos) {
		return nil, problem(http.StatusConflict, CodeConflict,
			"the Idempotency-Key was already used for token %s, which has a different role or scope: use a new key", stored.Name)
	}
	return &createdTokenOutput{Index: result.Index, Body: CreatedToken{tokenView(stored), secret}}, nil
}

// expiryOf returns the time at which a new token expires, or the zero time if expiresIn is empty.
func expiryOf(expiresIn string, now time.Time) (time.Time, error) {
	if expiresIn == "" {
		return time.Time{}, nil
	}
	d, err := duration.Parse(expiresIn)
	if err != nil || d <= 0 {
		return time.Time{}, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"expires_in %.40q: must be a positive duration such as 30d", expiresIn)
	}
	return now.Add(d).UTC(), nil
}

func (h *tokenHandler) revokeToken(ctx context.Context, in *struct {
	Name string `path:"name" maxLength:"63" doc:"Token name or ID"`
},
) (*indexOutput, error) {
	token, ok := stateOf(ctx).APITokenByName(in.Name)
	if id, err := hex.DecodeString(in.Name); !ok && err == nil {
		token, ok = stateOf(ctx).APIToken(id)
	}
	if ok {
		return h.proposer.change(ctx, fsm.Command{RemoveGrant: &fsm.RemoveAPIToken{ID: token.ID(), By: callerOf(ctx).Name}})
	}
	return nil, problem(http.StatusNotFound, CodeNotFound, "token %.63q not found: see `narwhal token list`", in.Name)
}
