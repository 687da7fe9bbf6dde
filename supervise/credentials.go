package supervise

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/identity/tokenserver"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/loopback"
)

// credentialPatience is the wait after which the log says that a credential is pending.
const credentialPatience = 5 * time.Second

// credential asks the node for a credential, and masks it. It waits while the node restarts.
func (r *run) credential(ctx context.Context, request credential.Request) (credential.Response, error) {
	pending := time.AfterFunc(credentialPatience, func() { r.log.Printf("waiting for the cluster to issue a token") })
	defer pending.Stop()
	response, err := r.credentials.Get(ctx, request)
	if err == nil && response.Value != "" {
		r.mask.Add(response.Value)
	}
	return response, err
}

// idToken returns a new ID token. The log names the subject once, because clouds do not say why they reject a token.
func (r *run) idToken(ctx context.Context, token credential.Token) (string, error) {
	response, err := r.credential(ctx, credential.Request{Kind: credential.IDToken, Token: token})
	if err == nil {
		r.subjectLogged.Do(func() { r.log.Printf("the job's ID tokens have the subject %s", response.Subject) })
	}
	return response.Value, err
}

// idTokenEnv returns the variables of the job's "id_tokens" for a step that is about to start.
func (r *run) idTokenEnv(ctx context.Context) (env []string, err error) {
	if r.task.Credentials == nil {
		return nil, nil
	}
	tokens := r.task.Credentials.IDTokens
	for _, name := range slices.Sorted(maps.Keys(tokens)) {
		value, err := r.idToken(ctx, tokens[name])
		if err != nil {
			return nil, fmt.Errorf("ID token %s: %w", name, err)
		}
		env = append(env, name+"="+value)
	}
	return env, nil
}

// runWithTokens is runWithValues with the job's tokens among the secrets.
func (r *run) runWithTokens(ctx context.Context, runner stepRunner, i int, step *Step, secrets []string) exitResult {
	if step.Build != nil { // a Dockerfile gets only the secrets that the step names
		return r.runWithValues(ctx, runner, i, step, secrets)
	}
	secrets = slices.Concat(secrets, r.forgeTokenEnv(ctx))
	tokens, err := r.idTokenEnv(ctx)
	switch {
	case ctx.Err() != nil && err != nil:
		return stoppedResult(ctx)
	case err != nil:
		return configError("%v", err)
	}
	return r.runWithValues(ctx, runner, i, step, slices.Concat(secrets, r.tokenServerEnv, tokens))
}

// serveIDTokens starts the server from which the steps request ID tokens, if the job may do that. The caller calls stop
// after the last step.
func (r *run) serveIDTokens(ctx context.Context) (stop func(), err error) {
	if r.task.Credentials == nil || !r.task.Credentials.AnyAudience {
		return func() {}, nil
	}
	server, err := tokenserver.Start(ctx, func(ctx context.Context, token credential.Token) (string, error) {
		value, err := r.idToken(ctx, token)
		if err != nil && ctx.Err() == nil { // the clients show only the status
			r.log.Printf("cannot issue an ID token: %v", err)
		}
		return value, err
	})
	if err != nil {
		return nil, err
	}
	r.mask.Add(server.Secret)
	r.tokenServerEnv = server.Env()
	return server.Close, nil
}

// withTokenServerAccess returns the variables of a process, changed so that its requests for ID tokens use no proxy.
func withTokenServerAccess(env []string) []string {
	if lookupEnv(env, tokenserver.URLVariable) == "" {
		return env
	}
	return mergeEnv(env, loopback.BypassProxy(func(name string) string { return lookupEnv(env, name) }))
}
