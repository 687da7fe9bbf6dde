package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/identity"
)

// Issuer describes the cluster as an issuer of ID tokens. It contains only public keys.
type Issuer struct {
	URL       string          `json:"url" doc:"The claim iss, which is the setting oidc-issuer"`
	Keys      []IssuerKey     `json:"keys" doc:"The published keys"`
	Discovery json.RawMessage `json:"discovery" doc:"The document at /.well-known/openid-configuration"`
	KeySet    json.RawMessage `json:"key_set" doc:"The document at /.well-known/jwks.json"`
}

// IssuerKey is a published key of the issuer.
type IssuerKey struct {
	ID        string     `json:"id" doc:"The kid in the header of its tokens"`
	Status    string     `json:"status" enum:"signing,next,retired"`
	CreatedAt time.Time  `json:"created_at"`
	ExpiresAt *time.Time `json:"expires_at,omitempty" doc:"When a retired key stops being published"`
}

// IssuerRotation is a request to rotate the issuer's keys.
type IssuerRotation struct {
	Signing string `json:"signing,omitempty" doc:"The ID of the key that signs. If another one does, nothing changes, so the request can be repeated"`
	Revoke  bool   `json:"revoke,omitempty" doc:"Replace all keys at once, which invalidates the issued tokens"`
}

type issuerOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  Issuer
}

// issuerHandler publishes and rotates the keys of the jobs' ID tokens.
type issuerHandler struct {
	sealer   Sealer
	proposer *proposer
	state    State
	now      func() time.Time
}

func (h *issuerHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-issuer", Method: http.MethodGet, Path: prefix + "/oidc", Tags: []string{"cluster"},
		Summary:     "Get the issuer of ID tokens and its keys",
		Description: "The status is 404 unless oidc-issuer is set.",
		Middlewares: reg.routed(onReplica),
	}, func(ctx context.Context, _ *struct{ ReadInput }) (*issuerOutput, error) { return h.show(stateOf(ctx)) })
	huma.Register(reg.api, huma.Operation{
		OperationID: "rotate-issuer-keys", Method: http.MethodPost, Path: prefix + "/oidc/rotate", Tags: []string{"cluster"},
		Summary:     "Rotate the keys of ID tokens",
		Description: "The next key starts to sign, and the former one stays published for two hours.",
		Middlewares: reg.routed(leaderWrite),
	}, h.rotate)
	h.publish(reg, "oidc-discovery", identity.DiscoveryPath, "Get the OpenID configuration", identity.Discovery)
	h.publish(reg, "oidc-keys", identity.KeySetPath, "Get the public keys of ID tokens",
		func(s *fsm.State) ([]byte, error) { return identity.KeySet(s, h.now()) })
}

// publish serves a document that relying parties read.
func (h *issuerHandler) publish(reg *registrar, id, path, summary string, document func(*fsm.State) ([]byte, error)) {
	reg.handle(&huma.Operation{
		OperationID: id, Method: http.MethodGet, Path: path, Tags: []string{"cluster"}, Security: noToken,
		Summary: summary, Description: "No token is required. The status is 404 unless oidc-issuer is set.",
		Responses: map[string]*huma.Response{"200": {Description: "JSON", Content: map[string]*huma.MediaType{
			"application/json": {
				Schema: reg.openAPI.Components.Schemas.Schema(reflect.TypeFor[map[string]any](), true, "Document"),
			},
		}}},
	}, onReplica, func(w http.ResponseWriter, r *http.Request) {
		data, err := document(stateOf(r.Context()))
		if err != nil {
			issuerProblem(err).write(w)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "public, max-age=300")
		_, _ = w.Write(data) // an error means that the client has disconnected
	})
}

func (h *issuerHandler) show(s *fsm.State) (*issuerOutput, error) {
	var v Issuer
	var err error
	now := h.now()
	if v.URL, err = identity.URL(s); err == nil {
		v.Discovery, err = identity.Discovery(s)
	}
	if err == nil {
		v.KeySet, err = identity.KeySet(s, now)
	}
	if err != nil {
		return nil, issuerProblem(err)
	}
	for i, k := range identity.Published(s, now) {
		key := IssuerKey{ID: k.ID, Status: []string{"signing", "next", "retired"}[min(i, 2)], CreatedAt: k.CreatedAt}
		if !k.RetiredAt.IsZero() {
			key.ExpiresAt = new(k.RetiredAt.Add(identity.Overlap))
		}
		v.Keys = append(v.Keys, key)
	}
	return &issuerOutput{Index: s.Index(), Body: v}, nil
}

func (h *issuerHandler) rotate(ctx context.Context, in *struct{ Body IssuerRotation }) (*issuerOutput, error) {
	s := stateOf(ctx)
	current, err := h.show(s)
	if err != nil || in.Body.Signing != "" && in.Body.Signing != current.Body.Keys[0].ID {
		return current, err
	}
	if h.sealer == nil {
		return nil, problem(http.StatusServiceUnavailable, CodeInternal, "this node has no encryption key")
	}
	c, err := identity.Rotate(s, h.sealer, h.now().UTC(), in.Body.Revoke)
	if err != nil {
		return nil, issuerProblem(err)
	}
	c.By = callerOf(ctx).Name
	if _, err := h.proposer.change(ctx, fsm.Command{SetIssuerKeys: c}); err != nil {
		return nil, err
	}
	return h.show(h.state.State())
}

func issuerProblem(err error) *Problem {
	switch {
	case errors.Is(err, identity.ErrOff):
		return problem(http.StatusNotFound, CodeNotFound, "%v", err)
	case errors.Is(err, identity.ErrNoKeys): // clients retry after this code
		return problem(http.StatusServiceUnavailable, CodeNoLeader, "%v", err)
	case errors.Is(err, identity.ErrOldNodes), errors.Is(err, identity.ErrTooManyRotations):
		return problem(http.StatusConflict, CodeConflict, "%v", err)
	}
	return problem(http.StatusInternalServerError, CodeInternal, "%v", err)
}
