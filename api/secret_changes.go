package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// secretKey identifies a stored secret.
type secretKey struct{ repo, environment, name string }

func (k secretKey) storedName() string {
	if k.environment == "" {
		return k.name
	}
	return fsm.EnvironmentSecret(k.environment, k.name)
}

// find returns the secret that is stored for exactly this scope, or nil.
func (k secretKey) find(s *fsm.State) *fsm.Secret {
	if stored, ok := s.Secret(k.repo, k.storedName()); ok && stored.Repo == k.repo {
		return stored
	}
	return nil
}

// check returns a Problem if the caller may not access the scope, or if the environment does not exist.
func (k secretKey) check(ctx context.Context) error {
	if !callerOf(ctx).CanSee(k.repo) {
		return outOfScope(ctx, k.repo)
	}
	if _, ok := stateOf(ctx).Environment(k.repo, k.environment); !ok && k.environment != "" {
		return environmentNotFound(k.repo, k.environment)
	}
	return nil
}

// notFound returns a 404 Problem. label describes the secret.
func (k secretKey) notFound(label string) *Problem {
	scope := "all repositories"
	switch {
	case k.environment != "":
		scope = "environment " + k.environment + " of " + k.repo
	case k.repo != "":
		scope = k.repo
	}
	return problem(http.StatusNotFound, CodeNotFound, "%s not found for %s: see `narwhal secret list`", label, scope)
}

// registerRestrictions registers the routes that restrict secrets, and those for the secrets of environments.
func (h *secretHandler) registerRestrictions(reg *registrar) {
	const ofEnvironment = prefix + "/environments/{environment}/secrets/{name}"
	op := func(id, method, path, summary string) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: path, Tags: []string{"secrets"}, Summary: summary,
			DefaultStatus: http.StatusNoContent, Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody,
			BodyReadTimeout: bodyTimeout,
		}
	}
	huma.Register(reg.api, op("restrict-secret", http.MethodPatch, prefix+"/secrets/{name}",
		"Change the restriction of a secret, and keep its value"), h.restrictSecret)
	huma.Register(reg.api, op("set-environment-secret", http.MethodPut, ofEnvironment,
		"Set a secret of an environment"), h.setEnvironmentSecret)
	huma.Register(reg.api, op("restrict-environment-secret", http.MethodPatch, ofEnvironment,
		"Change the restriction of an environment's secret, and keep its value"), h.restrictEnvironmentSecret)
	huma.Register(reg.api, op("remove-environment-secret", http.MethodDelete, ofEnvironment,
		"Remove a secret of an environment"), h.removeEnvironmentSecret)
}

// EnvironmentSecretInput names a secret of an environment.
type EnvironmentSecretInput struct {
	Repo        string `query:"repo" required:"true" minLength:"1" maxLength:"1024"`
	Environment string `path:"environment" maxLength:"100"`
	Name        string `path:"name"`
}

func (in EnvironmentSecretInput) key() secretKey { return secretKey{in.Repo, in.Environment, in.Name} }

// SecretChange is a request to set a secret.
type SecretChange struct {
	Value string `json:"value" minLength:"1"`
	RestrictionChange
}

func (h *secretHandler) setEnvironmentSecret(ctx context.Context, in *struct {
	EnvironmentSecretInput
	Body SecretChange
},
) (*indexOutput, error) {
	if err := checkSecretName(in.Name); err != nil {
		return nil, err
	}
	return h.storeSecret(ctx, in.key(), in.Body.Value, in.Body.RestrictionChange)
}

func (h *secretHandler) restrictSecret(ctx context.Context, in *struct {
	RepoInput
	Name string `path:"name"`
	Body RestrictionChange
},
) (*indexOutput, error) {
	return h.changeRestriction(ctx, secretKey{repo: in.Repo, name: in.Name}, in.Body)
}

func (h *secretHandler) restrictEnvironmentSecret(ctx context.Context, in *struct {
	EnvironmentSecretInput
	Body RestrictionChange
},
) (*indexOutput, error) {
	return h.changeRestriction(ctx, in.key(), in.Body)
}

func (h *secretHandler) removeEnvironmentSecret(ctx context.Context, in *EnvironmentSecretInput) (*indexOutput, error) {
	return h.deleteSecret(ctx, in.key(), "secret "+in.Name)
}

func (h *secretHandler) storeSecret(ctx context.Context, key secretKey, value string, change RestrictionChange,
) (*indexOutput, error) {
	if err := key.check(ctx); err != nil {
		return nil, err
	}
	if err := stateOf(ctx).CheckSecretScope(key.repo); err != nil {
		return nil, h.asProblem(err)
	}
	secret := fsm.Secret{Repo: key.repo, Name: key.storedName(), By: callerOf(ctx).Name, At: time.Now().UTC()}
	var err error
	if secret.Sealed, err = h.sealer.Seal(key.repo, secret.Name, value); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	if !change.empty() {
		var old *fsm.Restriction
		if stored := key.find(stateOf(ctx)); stored != nil {
			old = stored.Restriction
		}
		if secret.Restriction, err = change.applyTo(old); err != nil {
			return nil, err
		}
		if r := secret.Restriction; !r.Restricts() && !r.LimitsImages() && !stateOf(ctx).SupportsEnvironments() {
			secret.Restriction = nil // there is nothing to remove, and older nodes cannot read the field
		}
	}
	return h.proposeSecretChange(ctx, key, fsm.Command{SetSecret: &fsm.SetSecret{Secret: secret}})
}

func (h *secretHandler) changeRestriction(ctx context.Context, key secretKey, change RestrictionChange) (*indexOutput, error) {
	if err := key.check(ctx); err != nil {
		return nil, err
	}
	if err := checkSecretName(key.name); err != nil {
		return nil, err
	}
	stored := key.find(stateOf(ctx))
	if stored == nil {
		return nil, key.notFound("secret " + key.name)
	}
	r, err := change.applyTo(stored.Restriction)
	if err != nil {
		return nil, err
	}
	return h.proposeSecretChange(ctx, key, fsm.Command{RestrictSecret: &fsm.RestrictSecret{
		Repo: key.repo, Name: stored.Name, Restriction: *r, By: callerOf(ctx).Name,
	}})
}

func (h *secretHandler) deleteSecret(ctx context.Context, key secretKey, label string) (*indexOutput, error) {
	if err := key.check(ctx); err != nil {
		return nil, err
	}
	if key.find(stateOf(ctx)) == nil {
		return nil, key.notFound(label)
	}
	return h.proposer.change(ctx, fsm.Command{
		RemoveSecret: &fsm.RemoveSecret{Repo: key.repo, Name: key.storedName(), By: callerOf(ctx).Name},
	})
}

// proposeSecretChange proposes a command whose secret or environment may have been removed in the meantime.
func (h *secretHandler) proposeSecretChange(ctx context.Context, key secretKey, c fsm.Command) (*indexOutput, error) {
	result, err := h.proposer.Propose(ctx, c)
	switch {
	case errors.Is(err, fsm.ErrUnknownSecret):
		return nil, key.notFound("secret " + key.name)
	case errors.Is(err, fsm.ErrUnknownEnvironment):
		return nil, environmentNotFound(key.repo, key.environment)
	case err != nil:
		return nil, h.asProblem(err)
	}
	return &indexOutput{Index: result.Index}, nil
}
