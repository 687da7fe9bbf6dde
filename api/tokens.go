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
)

// Token describes an API token. The secret appears only in the response that creates the token.
type Token struct {
	ID      string    `json:"id" doc:"Names this token, and no later one of its name"`
	Name    string    `json:"name" doc:"What timelines and the audit log tell"`
	Role    fsm.Role  `json:"role" enum:"reader,developer,admin"`
	Repos   []string  `json:"repos,omitempty" doc:"The repositories that it is for; absent: all, and the cluster"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`
	Expires time.Time `json:"expires,omitzero" doc:"Absent: never"`
}

func tokenView(g *fsm.Grant) Token {
	return Token{ID: g.ID(), Name: g.Name, Role: g.Role, Repos: g.Repos, By: g.By, At: g.At, Expires: g.Expires}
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
		Summary: "List API tokens, by name", Description: "The cluster's own, which is in each node's data directory, is not among them.",
		Middlewares: reg.withETag(fromState),
	}, h.listTokens)
	huma.Register(reg.api, huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: prefix + "/tokens", Tags: []string{"tokens"}, DefaultStatus: http.StatusCreated,
		Summary: "Make an API token", Description: "The answer alone has it: the cluster keeps no more than its SHA-256.",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.createToken)
	huma.Register(reg.api, huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: prefix + "/tokens/{name}", Tags: []string{"tokens"}, DefaultStatus: http.StatusNoContent,
		Summary: "Make a token good for nothing", Description: "By its name or ID. The sessions that were opened with it end too, on every node.",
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
	for g := range stateOf(ctx).Grants() {
		all = append(all, tokenView(g))
	}
	out = &tokenList{}
	out.Body.Tokens, out.Body.Next, err = pageOf(all, in.PageInput, func(t Token) string { return t.Name })
	return out, err
}

// NewToken is a request to create a token.
type NewToken struct {
	Name      string   `json:"name" maxLength:"63" example:"dashboard"`
	Role      fsm.Role `json:"role" enum:"reader,developer,admin"`
	Repos     []string `json:"repos,omitempty" maxItems:"100" doc:"The repositories that it is for, by name, or all of an owner's, as acme/*; absent: all, and the cluster"`
	ExpiresIn string   `json:"expires_in,omitempty" example:"720h" doc:"How long it is good; absent: until it is revoked"`
}

// CreatedToken is a new token with its secret.
type CreatedToken struct {
	Token
	Secret string `json:"token" doc:"What is sent as Authorization: Bearer. It can't be had again"`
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
	text, digest := h.auth.NewToken(caller, in.Key)
	grant := fsm.Grant{Digest: digest, Name: in.Body.Name, Role: in.Body.Role, Repos: in.Body.Repos, By: caller.Name}
	if in.Body.ExpiresIn != "" {
		d, err := time.ParseDuration(in.Body.ExpiresIn)
		if err != nil || d <= 0 {
			return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "expires_in %.40q: want a time such as 720h", in.Body.ExpiresIn)
		}
		grant.Expires = h.now().Add(d).UTC()
	}
	result, err := h.proposer.Propose(ctx, fsm.Command{AddGrant: &fsm.AddGrant{Grant: grant}})
	switch {
	case errors.Is(err, fsm.ErrTaken):
		return nil, problem(http.StatusConflict, CodeConflict, "%s", err)
	case err != nil:
		return nil, h.asProblem(err)
	}
	g, ok := h.state.State().Grant(digest)
	if !ok {
		return nil, problem(http.StatusConflict, CodeConflict, "the token %.63q has been revoked meanwhile", grant.Name)
	}
	if g.Role != grant.Role || !slices.Equal(g.Repos, grant.Repos) {
		return nil, problem(http.StatusConflict, CodeConflict, "the Idempotency-Key was used for the token %s, with another role or scope: use a new one", g.Name)
	}
	return &createdTokenOutput{Index: result.Index, Body: CreatedToken{tokenView(g), text}}, nil
}

func (h *tokenHandler) revokeToken(ctx context.Context, in *struct {
	Name string `path:"name" maxLength:"63" doc:"Its name or ID"`
},
) (*indexOutput, error) {
	g, ok := stateOf(ctx).GrantNamed(in.Name)
	if id, err := hex.DecodeString(in.Name); !ok && err == nil {
		g, ok = stateOf(ctx).Grant(id)
	}
	if ok {
		return h.proposer.change(ctx, fsm.Command{RemoveGrant: &fsm.RemoveGrant{ID: g.ID(), By: callerOf(ctx).Name}})
	}
	return nil, problem(http.StatusNotFound, CodeNotFound, "there is no token %.63q: `narwhal token list` has them", in.Name)
}
