package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/link"
)

// errNoSecret is returned when a job uses a secret that is not set.
var errNoSecret = errors.New("not found")

// decryptCredentials adds the job's decrypted secrets and registry credentials to the task.
func (r *Runner) decryptCredentials(t *executor.Task) (err error) {
	if t.Secrets, err = r.decryptSecrets(t.Work); err != nil {
		return err
	}
	t.Registries, err = r.decryptRegistries(t.Work)
	if login, ok := t.Registries[credential.GitHubRegistry]; ok && t.Work.RegistryToken == grant.FromRegistry {
		t.Secrets[credential.RegistryPassword] = login.Password
	}
	return err
}

// decryptSecrets decrypts the secrets that the job lists. A pull request from a fork gets none, and the variables
// stay unset. For any other job a missing secret is an error, so that a deployment never runs with an empty token.
// A workflow's job gets those that the leader has granted, by their names in upper case.
func (r *Runner) decryptSecrets(w link.Work) (map[string]string, error) {
	if w.FromFork() {
		return nil, nil
	}
	secrets := make(map[string]string)
	var missing []string
	names, key := w.Spec.SecretNames(), func(name string) string { return name }
	if w.Spec.Workflow != nil {
		names, key = slices.Sorted(maps.Keys(w.Secrets)), strings.ToUpper
	}
	for _, name := range names {
		sealed, ok := w.Secrets[name]
		if slices.Contains(w.VaultSecrets, name) {
			continue
		}
		if !ok {
			missing = append(missing, name)
			continue
		}
		value, err := r.decrypt(w.Commit.Repo, name, sealed)
		if env := w.Spec.Environment; err != nil && env != "" {
			value, err = r.cfg.Unseal(w.Commit.Repo, fsm.EnvironmentSecret(env, name), sealed)
		}
		if err != nil {
			return nil, fmt.Errorf("secret %s: %w", name, err)
		}
		secrets[key(name)] = value
	}
	required := *w.Spec // in an expression, a missing secret is empty
	required.Runtime = nil
	missing = slices.DeleteFunc(missing, func(name string) bool { return !slices.Contains(required.SecretNames(), name) })
	if len(missing) > 0 {
		return nil, fmt.Errorf("secret %s %w; %s", strings.Join(missing, ", "), errNoSecret,
			r.cfg.SecretHelp(missing[0], w.Commit.Repo))
	}
	return secrets, nil
}

// decrypt decrypts one secret. The ciphertext is bound to the secret's scope, which the leader does not send, so
// decrypt tries each scope that applies to the repository.
func (r *Runner) decrypt(repo, name string, sealed []byte) (value string, err error) {
	for _, scope := range fsm.SecretScopes(repo) {
		if value, err = r.cfg.Unseal(scope, name, sealed); err == nil {
			break
		}
	}
	return value, err
}

// decryptRegistries decrypts the registry credentials for the job's images, by host.
func (r *Runner) decryptRegistries(w link.Work) (map[string]executor.Credentials, error) {
	if w.FromFork() {
		return nil, nil
	}
	all := make(map[string]executor.Credentials, len(w.Registries))
	for host, sealed := range w.Registries {
		text, err := r.decrypt(w.Commit.Repo, fsm.RegistrySecret(host), sealed)
		if err != nil {
			return nil, fmt.Errorf("credentials for registry %s: %w", host, err)
		}
		var c struct { // the format that the API stores
			Username string `json:"username"`
			Password string `json:"password"`
		}
		if json.Unmarshal([]byte(text), &c) != nil { // the error is dropped because it could quote the password
			return nil, fmt.Errorf("credentials for registry %s are malformed; set them again", host)
		}
		all[host] = executor.Credentials{Username: c.Username, Password: c.Password}
	}
	return all, nil
}
