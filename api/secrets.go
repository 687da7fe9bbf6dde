package api

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Secret describes a secret. The API never returns its value.
type Secret struct {
	Repo     string    `json:"repo,omitempty" doc:"Repository or group that can use the secret; empty for all repositories"`
	Name     string    `json:"name,omitempty" doc:"Name of the environment variable"`
	Registry string    `json:"registry,omitempty" doc:"Registry host, if the secret holds registry credentials"`
	By       string    `json:"by"`
	At       time.Time `json:"at"`

	Environment  string       `json:"environment,omitempty" doc:"Environment whose jobs get the secret, if it belongs to one"`
	Restriction  *Restriction `json:"restriction,omitempty" doc:"The secret's own restriction; the rules of its environment also apply"`
	Unrestricted bool         `json:"unrestricted,omitempty" doc:"True if permission to push a branch or start a build is enough to read the secret"`
}

// secretHandler manages secrets and registry credentials.
type secretHandler struct {
	*responder
	sealer   Sealer
	proposer *proposer
}

func (h *secretHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-secrets", Method: http.MethodGet, Path: prefix + "/secrets", Tags: []string{"secrets"},
		Summary: "List secrets without their values", Middlewares: reg.withETag(fromState),
	}, h.listSecrets)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-secret", Method: http.MethodPut, Path: prefix + "/secrets/{name}",
		Tags: []string{"secrets"}, DefaultStatus: http.StatusNoContent,
		Summary: "Set a secret",
		Description: "The value is stored encrypted. Responses never include it. " +
			"Without refs, events and images, an existing secret keeps its restriction.",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.setSecret)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-secret", Method: http.MethodDelete, Path: prefix + "/secrets/{name}",
		Tags: []string{"secrets"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Remove a secret",
		Middlewares: reg.routed(leaderWrite),
	}, h.removeSecret)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-registry", Method: http.MethodPut, Path: prefix + "/registries/{host}",
		Tags: []string{"secrets"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Set the credentials of an image registry; they are stored encrypted",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.setRegistry)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-registry", Method: http.MethodDelete, Path: prefix + "/registries/{host}",
		Tags: []string{"secrets"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Remove the credentials of an image registry",
		Middlewares: reg.routed(leaderWrite),
	}, h.removeRegistry)
}

type secretList struct {
	Body struct {
		Secrets []Secret `json:"secrets"`
		Next    string   `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *secretHandler) listSecrets(ctx context.Context, in *struct {
	ReadInput
	PageInput
	Repo string `query:"repo" doc:"List only the secrets that jobs of this repository can use"`
},
) (out *secretList, err error) {
	caller := callerOf(ctx)
	var all []Secret
	for secret := range stateOf(ctx).Secrets() {
		applies := in.Repo == "" || slices.Contains(fsm.SecretScopes(in.Repo), secret.Repo)
		if !applies || secret.Repo != "" && !caller.CanSee(secret.Repo) {
			continue
		}
		all = append(all, secretView(stateOf(ctx), secret))
	}
	out = &secretList{}
	out.Body.Secrets, out.Body.Next,
		err = pageOf(all, in.PageInput, func(v Secret) string {
		return v.Repo + "\x00" + v.Name + "\x00" + v.Registry + v.Environment
	})
	return out, err
}

func secretView(s *fsm.State, secret *fsm.Secret) Secret {
	v := Secret{Repo: secret.Repo, By: secret.By, At: secret.At, Restriction: (*Restriction)(secret.Restriction)}
	if host, ok := strings.CutPrefix(secret.Name, fsm.RegistrySecret("")); ok {
		v.Registry = host
		return v
	}
	v.Environment, v.Name = fsm.SplitSecretName(secret.Name)
	env, ok := s.Environment(v.Repo, v.Environment)
	v.Unrestricted = v.Restriction == nil && (!ok || env.Restriction == nil && len(env.Approvers) == 0)
	return v
}

// RepoInput holds the scope of a secret.
type RepoInput struct {
	Repo string `query:"repo" maxLength:"1024" doc:"Repository whose jobs can use the secret, or a group such as acme/**; empty for all repositories"`
}

func (h *secretHandler) setSecret(ctx context.Context, in *struct {
	RepoInput
	Name string `path:"name"`
	Body struct {
		Value string `json:"value" minLength:"1"`
		RestrictionChange
	}
},
) (*indexOutput, error) {
	if err := checkSecretName(in.Name); err != nil {
		return nil, err
	}
	return h.storeSecret(ctx, secretKey{repo: in.Repo, name: in.Name}, in.Body.Value, in.Body.RestrictionChange)
}

var envName = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]{0,254}$`)

func checkSecretName(name string) error {
	if !envName.MatchString(name) {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"name %.60q: must be a valid environment variable name: use letters, digits and _, and do not start with a digit", name)
	}
	if prefix := grant.ReservedPrefix(name); prefix != "" {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"name %.60q: the prefix %s is reserved: choose another name", name, prefix)
	}
	return nil
}

func (h *secretHandler) removeSecret(ctx context.Context, in *struct {
	RepoInput
	Name string `path:"name"`
},
) (*indexOutput, error) {
	return h.deleteSecret(ctx, secretKey{repo: in.Repo, name: in.Name}, "secret "+in.Name)
}

// Credentials holds the login for an image registry.
type Credentials struct {
	Username string `json:"username" minLength:"1"`
	Password string `json:"password" minLength:"1" doc:"Password or access token"`
}

// RegistryChange is a request to set the credentials of a registry. Refs and Events limit pushes, but not pulls.
type RegistryChange struct {
	Credentials
	Refs   []string    `json:"refs,omitzero" doc:"Refs whose builds may push, as for a secret. [] allows any ref. If absent, the refs do not change"`
	Events []fsm.Event `json:"events,omitzero" doc:"Events whose builds may push. [] allows any event. If absent, the events do not change"`
}

// registryHost matches the host and optional port at the start of an image reference.
var registryHost = lazyregexp.New(`^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?$`)

func (h *secretHandler) setRegistry(ctx context.Context, in *struct {
	RepoInput
	Host string `path:"host" maxLength:"255" example:"registry.example.com:5000"`
	Body RegistryChange
},
) (*indexOutput, error) {
	if !registryHost.MatchString(in.Host) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"host %.60q: must be the registry part of an image name, such as registry.example.com:5000 or docker.io", in.Host)
	}
	value, err := json.Marshal(in.Body.Credentials)
	if err != nil {
		return nil, h.asProblem(err)
	}
	key := secretKey{repo: in.Repo, name: fsm.RegistrySecret(in.Host)}
	return h.storeSecret(ctx, key, string(value), RestrictionChange{Refs: in.Body.Refs, Events: in.Body.Events})
}

func (h *secretHandler) removeRegistry(ctx context.Context, in *struct {
	RepoInput
	Host string `path:"host" maxLength:"255"`
},
) (*indexOutput, error) {
	return h.deleteSecret(ctx, secretKey{repo: in.Repo, name: fsm.RegistrySecret(in.Host)}, "registry "+in.Host)
}
