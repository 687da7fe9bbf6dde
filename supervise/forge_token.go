package supervise

// This file gives a job the token for its forge. The first token takes the place of the stored secret. Values that were
// computed from it, such as the job's variables, get the current one when a step starts.

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/apiproxy"
	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
)

const (
	// renewalPatience is how long a step waits for a new token while the old one is valid.
	renewalPatience = 10 * time.Second
	// renewalRetry is how long steps use the old token after a renewal has failed.
	renewalRetry = time.Minute
)

// forgeToken holds the tokens of a job with Task.ForgeToken.
type forgeToken struct {
	mu        sync.Mutex
	issued    []string // oldest first; empty if the job has no token
	server    string   // the URL of their forge
	renewAt   time.Time
	expiresAt time.Time
	checkouts *nativecheckout.Mover // nil if the job has no actions
}

// firstForgeToken gets the job's token, before any step starts. If that fails, the steps that need none still run.
func (r *run) firstForgeToken(ctx context.Context) {
	if !r.task.ForgeToken {
		if r.listsPermissions() && r.task.SecretValues[credential.ForgeTokenName] == "" && r.task.Workflow == nil {
			r.warnf("the job has permissions, but no token from a GitHub App; store one as the secret %s, and list it in "+
				"secrets", credential.ForgeTokenName)
		}
		return
	}
	response, err := r.requestForgeToken(ctx)
	if err != nil {
		if ctx.Err() == nil {
			r.warnf("%s is empty: %v", credential.ForgeTokenName, err)
		}
		return
	}
	if len(response.Permissions) > 0 {
		r.log.Printf("%s has the permissions %s", credential.ForgeTokenName, response.Permissions)
	}
	if response.Warning != "" {
		r.warnf("%s", response.Warning)
	}
	if r.lacksRegistryToken() { // no warning, because many jobs log in only on some refs
		r.log.Printf("the job lists the permission packages, but %s", credential.RegistryAdvice)
	}

	secrets := map[string]string{credential.ForgeTokenName: response.Value}
	maps.Copy(secrets, r.task.SecretValues)
	r.task.SecretValues = secrets
}

// isForgeToken reports whether a value is the job's stored token, or one that the job has received.
func (r *run) isForgeToken(value string) bool {
	t := &r.forgeToken
	t.mu.Lock()
	defer t.mu.Unlock()

	return value == r.task.SecretValues[credential.ForgeTokenName] || slices.Contains(t.issued, value)
}

// listsPermissions reports whether the job's file asks for access to the forge.
func (r *run) listsPermissions() bool {
	return len(r.task.Credentials.ForgePermissions().Listed()) > 0
}

// lacksRegistryToken reports whether the job asks for access to packages, and has no personal token for that.
func (r *run) lacksRegistryToken() bool {
	secrets := r.task.SecretValues
	asks := r.task.Credentials.ForgePermissions()[credential.PackagesScope] > credential.None
	return asks && secrets[credential.RegistryPassword] == "" && secrets[credential.PackagesToken] == ""
}

func (r *run) requestForgeToken(ctx context.Context) (credential.Response, error) {
	t := &r.forgeToken
	response, err := r.credential(ctx, credential.Request{Kind: credential.ForgeToken})
	if err != nil {
		return response, err
	}
	t.renewAt, t.expiresAt = time.Now().Add(response.RenewIn), response.ExpiresAt
	t.server = response.Server
	if !slices.Contains(t.issued, response.Value) {
		r.mask.Add(nativecheckout.Login(response.Value))
		t.issued = append(t.issued, response.Value)
	}
	return response, nil
}

// renewForgeToken gets a new token if that is due. It returns a function that replaces the job's earlier tokens in a
// text with the current one.
func (r *run) renewForgeToken(ctx context.Context) (replace func(string) string) {
	t := &r.forgeToken
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.issued) == 0 || time.Now().Before(t.renewAt) {
		return t.replacer().Replace
	}
	limited, cancel := context.WithTimeout(ctx, renewalPatience)
	defer cancel()
	if time.Now().After(t.expiresAt) {
		limited = ctx
	}
	if _, err := r.requestForgeToken(limited); err == nil {
		r.renewGitCredentials()
	} else if ctx.Err() == nil {
		t.renewAt = time.Now().Add(min(renewalRetry, time.Until(t.expiresAt)))
		r.log.Printf("cannot renew %s, which is valid until %s: %v", credential.ForgeTokenName, t.expiresAt.Format(time.RFC3339), err)
	}
	return t.replacer().Replace
}

func (t *forgeToken) replacer() *strings.Replacer {
	var pairs []string
	for i := range len(t.issued) - 1 {
		old, current := t.issued[i], t.issued[len(t.issued)-1]
		pairs = append(pairs, old, current, nativecheckout.Login(old), nativecheckout.Login(current))
	}
	return strings.NewReplacer(pairs...)
}

func (t *forgeToken) setCheckouts(checkouts *nativecheckout.Mover) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checkouts = checkouts
}

// renewGitCredentials updates the files in which checkout steps have persisted the token. The caller holds forgeToken.mu.
func (r *run) renewGitCredentials() {
	t := &r.forgeToken
	if t.checkouts == nil {
		return
	}

	if err := t.checkouts.ReplaceTokens(t.replacer()); err != nil {
		r.log.Printf("cannot renew the token of a checkout: %v", err)
	}
}

// forgeTokenEnv renews the token for a step of narwhal.yml. It returns the token's variable if the job lists permissions.
func (r *run) forgeTokenEnv(ctx context.Context) []string {
	replace, first := r.renewForgeToken(ctx), r.task.SecretValues[credential.ForgeTokenName]
	if !r.task.ForgeToken || first == "" || !r.listsPermissions() {
		return nil
	}
	return []string{credential.ForgeTokenName + "=" + replace(first)}
}

// ghHostEnv returns the variables that direct gh to the forge of the job's token, for a command with the variables env.
func (r *run) ghHostEnv(env []string) []string {
	t := &r.forgeToken
	t.mu.Lock()
	server := t.server
	t.mu.Unlock()

	return apiproxy.GHHostEnv(server, env, r.isForgeToken)
}

// replaceIn puts the current token in place of the earlier ones in a step's variables.
func (t *forgeToken) replaceIn(env []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.issued) < 2 {
		return
	}
	replacer := t.replacer()
	for i, entry := range env {
		env[i] = replacer.Replace(entry)
	}
}
