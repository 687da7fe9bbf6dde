package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// NewWorkerToken is a request to create a worker token.
type NewWorkerToken struct {
	Name      string            `json:"name" maxLength:"50" example:"office" doc:"The names of the token's workers start with it"`
	Trust     []fsm.TrustLevel  `json:"trust" maxItems:"3" doc:"Trust level of the jobs that the workers get: protected, repository or fork. A single-use token can have several, and its first job selects one"`
	Labels    map[string]string `json:"labels,omitempty" doc:"Labels of the workers; a worker itself reports only os and arch"`
	Repos     []string          `json:"repos,omitempty" maxItems:"100" doc:"Repositories whose jobs the workers get, by name or as a pattern such as acme/*; if absent, all"`
	Allow     []string          `json:"allow,omitempty" maxItems:"100" doc:"Capabilities that a worker may offer with --allow"`
	Ephemeral bool              `json:"ephemeral,omitempty" doc:"True if each worker gets only one job"`
	SingleUse bool              `json:"single_use,omitempty" doc:"True if only one worker can join"`
	ExpiresIn string            `json:"expires_in,omitempty" example:"24h" doc:"How long new workers can join; if absent, until the token is revoked"`
}

// WorkerToken describes a worker token. The secret appears only in the response that creates the token.
type WorkerToken struct {
	ID        string            `json:"id" doc:"Unique ID; a later token with the same name has a different ID"`
	Name      string            `json:"name"`
	Trust     []fsm.TrustLevel  `json:"trust" doc:"Trust levels of the jobs that the workers get"`
	Labels    map[string]string `json:"labels,omitempty"`
	Repos     []string          `json:"repos,omitempty" doc:"Repositories whose jobs the workers get; if absent, all"`
	Allow     []string          `json:"allow,omitempty" doc:"Capabilities that a worker may offer"`
	Ephemeral bool              `json:"ephemeral,omitempty" doc:"True if each worker gets only one job"`
	SingleUse bool              `json:"single_use,omitempty" doc:"True if only one worker can join"`
	Used      bool              `json:"used,omitempty" doc:"True if that worker has joined"`
	Pool      string            `json:"pool,omitempty" doc:"Pool that created the token for one of its machines"`
	Workers   int               `json:"workers" doc:"Number of workers that use the token"`
	By        string            `json:"by"`
	At        time.Time         `json:"at"`
	Expires   time.Time         `json:"expires,omitzero" doc:"No new worker joins after this time; absent if the token never expires"`
}

// CreatedWorkerToken is a new worker token with its secret.
type CreatedWorkerToken struct {
	WorkerToken
	Secret  string `json:"token" doc:"Contents of a worker's --token-file. It cannot be retrieved later"`
	Command string `json:"command" doc:"Command that starts a worker, once the token is in the file worker-token"`
}

func workerTokenView(t *fsm.WorkerToken) WorkerToken {
	return WorkerToken{
		ID: t.ID(), Name: t.Name, Trust: t.Trust, Labels: t.Labels, Repos: t.Repos, Allow: t.Allow,
		Ephemeral: t.Ephemeral, SingleUse: t.SingleUse, Used: t.UsedBy != "", Pool: t.Pool,
		By: t.By, At: t.At, Expires: t.Expires,
	}
}

// workerTokenHandler manages worker tokens.
type workerTokenHandler struct {
	*responder
	auth     *access.Auth
	proposer *proposer
	state    State
	now      func() time.Time
	address  publicAddress
	pin      func() string // may be nil
}

func (h *workerTokenHandler) register(reg *registrar) {
	const path = prefix + "/worker-tokens"
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-worker-tokens", Method: http.MethodGet, Path: path, Tags: []string{"workers"},
		Summary: "List worker tokens by name", Middlewares: reg.withETag(fromState),
	}, h.list)
	huma.Register(reg.api, huma.Operation{
		OperationID: "create-worker-token", Method: http.MethodPost, Path: path, Tags: []string{"workers"},
		DefaultStatus: http.StatusCreated,
		Summary:       "Create a worker token",
		Description:   "Only this response contains the secret. The cluster stores only its SHA-256.",
		Middlewares:   reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.create)
	huma.Register(reg.api, huma.Operation{
		OperationID: "revoke-worker-token", Method: http.MethodDelete, Path: path + "/{name}",
		Tags: []string{"workers"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Revoke a worker token",
		Description: "The token can be given by name or ID. Its workers are disconnected, and their jobs run again elsewhere.",
		Middlewares: reg.routed(leaderWrite),
	}, h.revoke)
}

type workerTokenList struct {
	Body struct {
		Tokens []WorkerToken `json:"worker_tokens"`
		Next   string        `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *workerTokenHandler) list(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *workerTokenList, err error) {
	state := stateOf(ctx)
	workers := make(map[string]int)
	for n := range state.Nodes() {
		if n.Worker != nil {
			workers[n.Worker.Token]++
		}
	}
	var all []WorkerToken
	for t := range state.WorkerTokens() {
		v := workerTokenView(t)
		v.Workers = workers[v.ID]
		all = append(all, v)
	}
	out = &workerTokenList{}
	out.Body.Tokens, out.Body.Next, err = pageOf(all, in.PageInput, func(t WorkerToken) string { return t.Name })
	return out, err
}

type createdWorkerTokenOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  CreatedWorkerToken
}

func (h *workerTokenHandler) create(ctx context.Context, in *struct {
	Idempotency
	OriginInput
	Body NewWorkerToken
},
) (*createdWorkerTokenOutput, error) {
	if h.pin == nil {
		return nil, problem(http.StatusConflict, CodeConflict, "this server does not accept workers")
	}
	caller, b := callerOf(ctx), in.Body
	secret := h.newSecret(caller, in.Key)
	expires, err := expiryOf(b.ExpiresIn, h.now())
	if err != nil {
		return nil, err
	}
	token := fsm.WorkerToken{
		Digest: secret.Digest(), Name: b.Name, Trust: b.Trust, Labels: b.Labels, Repos: b.Repos, Allow: b.Allow,
		Ephemeral: b.Ephemeral, SingleUse: b.SingleUse, By: caller.Name, Expires: expires,
	}
	if err := token.Validate(); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	result, err := h.proposer.Propose(ctx, fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}})
	switch {
	case errors.Is(err, fsm.ErrTokenConflict):
		return nil, problem(http.StatusConflict, CodeConflict, "%s", err)
	case err != nil:
		return nil, h.asProblem(err)
	}
	stored, ok := h.state.State().WorkerToken(token.ID())
	if !ok {
		return nil, problem(http.StatusConflict, CodeConflict, "token %q was revoked after it was created", token.Name)
	}
	if !sameLimits(stored, &token) {
		return nil, problem(http.StatusConflict, CodeConflict,
			"the Idempotency-Key was already used for token %s, which has different limits: use a new key", stored.Name)
	}
	return &createdWorkerTokenOutput{Index: result.Index, Body: CreatedWorkerToken{
		WorkerToken: workerTokenView(stored), Secret: secret.Text(),
		Command: workerCommand(h.address.forOrigin(in.origin), stored),
	}}, nil
}

// newSecret returns a random token, or the same token again for a repeated request with an idempotency key.
func (h *workerTokenHandler) newSecret(caller access.Caller, key string) tunnel.Token {
	seed, _ := h.auth.NewToken(caller, key)
	secret := sha256.Sum256([]byte("worker token " + seed))
	return tunnel.Token{Pin: h.pin(), Secret: secret[:]}
}

// sameLimits reports whether two tokens admit the same workers and jobs.
func sameLimits(a, b *fsm.WorkerToken) bool {
	sameJobs := slices.Equal(a.Trust, b.Trust) && slices.Equal(a.Repos, b.Repos) && maps.Equal(a.Labels, b.Labels)
	return sameJobs && slices.Equal(a.Allow, b.Allow) && a.Ephemeral == b.Ephemeral && a.SingleUse == b.SingleUse
}

// workerCommand returns CreatedWorkerToken.Command.
func workerCommand(url string, t *fsm.WorkerToken) string {
	command := "narwhal worker --join " + url + " --token-file worker-token"
	if t.Ephemeral {
		command += " --ephemeral"
	}
	if len(t.Allow) > 0 {
		command += " --allow " + strings.Join(t.Allow, ",")
	}
	return command
}

func (h *workerTokenHandler) revoke(ctx context.Context, in *struct {
	Name string `path:"name" maxLength:"63" doc:"Token name or ID"`
},
) (*indexOutput, error) {
	state := stateOf(ctx)
	token, ok := state.WorkerToken(in.Name)
	for t := range state.WorkerTokens() {
		if t.Name == in.Name {
			token, ok = t, true
		}
	}
	if !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound,
			"worker token %.63q not found: see `narwhal workers token ls`", in.Name)
	}
	revoke := fsm.ChangeWorkerToken{Revoke: token.ID(), By: callerOf(ctx).Name}
	return h.proposer.change(ctx, fsm.Command{ChangeWorkerToken: &revoke})
}
