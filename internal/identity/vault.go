package identity

// This file reads a job's secrets from Vault or OpenBao. The values pass through the memory of the leader and of the
// job's node, and are never stored.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/secret"
)

const (
	vaultTimeout     = 20 * time.Second // for all requests of a job; the node waits longer for the leader
	loginLifetime    = 2 * time.Minute
	maxVaultTries    = 10
	maxVaultResponse = 2 << 20 // bytes
)

// VaultSecrets returns the secrets that the current attempt of a job reads from Vault.
func (i Issuer) VaultSecrets(ctx context.Context, s *fsm.State, b *fsm.Build, j *fsm.Job) (credential.Response, error) {
	g, values := s.JobGrant(b, j), settings.For(s, j.Repo)
	text := func(name string) string { value, _ := values.Text(name); return value }
	url, role := text(settings.VaultURL), text(settings.VaultRole)
	if url == "" {
		return credential.Response{}, errors.New("no server is set; an admin can set one with `narwhal config set " +
			settings.VaultURL + " URL`")
	}
	if spec := j.Spec.Credentials; spec != nil {
		role = cmp.Or(spec.VaultRole, role)
	}
	token, err := i.sign(s, g, credential.Token{Audiences: []string{url}, Lifetime: loginLifetime})
	if err != nil {
		return credential.Response{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, vaultTimeout)
	defer cancel()
	v := &vault{url: url, namespace: text(settings.VaultNamespace), http: &http.Client{
		Transport: tlstrust.NewTransport(text(settings.CABundle)),
		// A redirect would send the tokens to a server that no admin has named.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	defer v.http.CloseIdleConnections()

	var secrets map[string]string
	if err = v.login(ctx, text(settings.VaultAuthPath), role, token.Value); err == nil {
		secrets, err = v.readAll(ctx, g.Vault)
	} else {
		err = fmt.Errorf("log in as %s with %s: %w", g.Identity.Subject, describeRole(role), err)
	}

	var response credential.Response
	switch {
	case err == nil:
		response.Secrets = secrets
	case errors.Is(err, errRefused) && runsWithoutSecrets(s, b, j):
		response = withEmptySecrets(secrets, g.Vault, err)
		err = nil
	}

	// Revoking the login would also revoke the dynamic secrets that it has created.
	if v.token != "" && (err != nil || !v.leased) {
		_, _ = v.call(ctx, http.MethodPost, "auth/token/revoke-self", nil) // otherwise it expires
	}
	return response, err
}

// runsWithoutSecrets reports whether a secret that Vault refuses is empty for a job, as a restricted secret of the cluster
// is. A workflow also names the secrets of the steps that it skips. For a protected ref or a deployment, a refusal is
// more likely a mistake.
func runsWithoutSecrets(s *fsm.State, b *fsm.Build, j *fsm.Job) bool {
	return j.Spec.Workflow != nil && j.Environment() == "" && s.Trust(b) != fsm.TrustProtected
}

// withEmptySecrets returns a response in which those of refs are empty that secrets lacks.
func withEmptySecrets(secrets, refs map[string]string, refusal error) credential.Response {
	all := make(map[string]string)
	var empty []string
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		value, ok := secrets[name]
		if !ok {
			empty = append(empty, name)
		}
		all[name] = value
	}

	warning := fmt.Sprintf("Vault refuses this job, so these secrets are empty: %s; %v", strings.Join(empty, ", "), refusal)
	return credential.Response{Secrets: all, Warning: warning}
}

func describeRole(role string) string {
	if role == "" {
		return "the default role"
	}
	return "the role " + role
}

// vault is one login.
type vault struct {
	url, namespace string
	http           *http.Client

	token  string
	leased bool // a secret has a lease
}

type vaultResponse struct {
	Auth struct {
		Token string `json:"client_token"`
	} `json:"auth"`
	LeaseID string      `json:"lease_id"`
	Data    vaultFields `json:"data"`
	Errors  []string    `json:"errors"`
}

type vaultFields map[string]json.RawMessage

func (v *vault) login(ctx context.Context, authPath, role, jwt string) error {
	body, err := json.Marshal(map[string]string{"role": role, "jwt": jwt})
	if err != nil {
		return err
	}
	response, err := v.call(ctx, http.MethodPost, "auth/"+authPath+"/login", body)
	if v.token = response.Auth.Token; err == nil && v.token == "" {
		return errors.New("the response has no token; check the setting " + settings.VaultAuthPath)
	}
	return err
}

// readAll reads each path once, so that the fields of a dynamic secret belong together. If the error wraps errRefused,
// the result has the secrets that were not refused.
func (v *vault) readAll(ctx context.Context, refs map[string]string) (map[string]string, error) {
	secrets, byPath := make(map[string]string), make(map[string]vaultFields)
	var refusal error
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		path, field, err := credential.SplitVaultRef(refs[name])
		if err == nil && byPath[path] == nil {
			byPath[path], err = v.read(ctx, path)
		}
		if err == nil {
			secrets[name], err = byPath[path].text(field)
		}
		if err == nil {
			continue
		}

		err = fmt.Errorf("%s at %s: %w", name, refs[name], err)
		if !errors.Is(err, errRefused) {
			return nil, err
		}
		refusal = cmp.Or(refusal, err)
	}
	return secrets, refusal
}

func (v *vault) read(ctx context.Context, path string) (vaultFields, error) {
	response, err := v.call(ctx, http.MethodGet, path, nil)
	if err != nil && !errors.Is(err, errTransient) && !strings.Contains(path, "/data/") {
		return nil, fmt.Errorf("%w; in a KV store of version 2, the path is MOUNT/data/NAME", err)
	} else if err != nil {
		return nil, err
	}
	v.leased = v.leased || response.LeaseID != ""
	var versioned vaultFields // version 2 of the KV store puts the fields one level deeper
	if response.Data["metadata"] != nil && json.Unmarshal(response.Data["data"], &versioned) == nil {
		return versioned, nil
	}
	return response.Data, nil
}

// text returns the value of a field. One that is not a string is returned as JSON.
func (f vaultFields) text(field string) (string, error) {
	raw := f[field]
	if raw == nil || string(raw) == "null" {
		return "", errors.New("the secret has no such field")
	}
	var value string
	if json.Unmarshal(raw, &value) != nil {
		value = string(raw)
	}
	if len(value) > secret.MaxValue || strings.ContainsRune(value, 0) {
		return "", fmt.Errorf("a variable cannot hold the value; store at most %d KiB of text", secret.MaxValue>>10)
	}
	return value, nil
}

// call makes a request, and repeats it after a transient error. A longer outage returns the job to the queue.
func (v *vault) call(ctx context.Context, method, path string, body []byte) (vaultResponse, error) {
	delay := backoff.Exponential{First: 50 * time.Millisecond, Max: time.Second}
	for tries := 1; ; tries++ {
		response, err := v.send(ctx, method, path, body)
		if !errors.Is(err, errTransient) || tries == maxVaultTries || !delay.Wait(ctx) {
			return response, err
		}
	}
}

// errTransient marks an error after which the same request can succeed.
var errTransient = errors.New("transient error")

// errRefused marks the response to a login that the role does not admit, or to a read that its policies do not allow.
var errRefused = errors.New("refused")

// send makes one request. Its errors wrap none of a context, which the caller would take for a change of the leader.
func (v *vault) send(ctx context.Context, method, path string, body []byte) (response vaultResponse, err error) {
	req, err := http.NewRequestWithContext(ctx, method, v.url+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return response, err
	}
	for header, value := range map[string]string{"X-Vault-Token": v.token, "X-Vault-Namespace": v.namespace} {
		if value != "" {
			req.Header.Set(header, value)
		}
	}

	resp, err := v.http.Do(req)
	if err != nil {
		return response, connectionError(err)
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxVaultResponse))
	if err != nil {
		return response, connectionError(err)
	}

	decodeErr := json.Unmarshal(data, &response)
	switch {
	case resp.StatusCode/100 == 3:
		return response, errors.New("the server redirects the request; set " + settings.VaultURL + " to the active server")
	case resp.StatusCode/100 != 2:
		return response, statusError(resp, response.Errors)
	case decodeErr != nil && resp.StatusCode != http.StatusNoContent: // decodeErr could quote a secret
		return response, errors.New("the response is incomplete, or is not Vault's; check the setting " + settings.VaultURL)
	}
	return response, nil
}

func connectionError(cause error) error {
	err := errors.New("the leader cannot reach the server: " + cause.Error())
	if failedstart.IsOutage(err.Error()) { // unlike an unknown certificate or host name
		return errmark.With(err, errTransient)
	}
	return err
}

// statusError marks the statuses that Vault's own client retries. With 412, a standby says that it has not replicated
// the login yet. 501 means that the server is not initialized.
func statusError(resp *http.Response, messages []string) error {
	reason := display.Line(strings.Join(strings.Fields(strings.Join(messages, "; ")), " "), 400)
	err := errors.New(strings.TrimSuffix(resp.Status+": "+reason, ": "))

	code := resp.StatusCode
	isDown := code/100 == 5 && code != http.StatusNotImplemented
	if isDown || code == http.StatusPreconditionFailed || code == http.StatusTooManyRequests {
		return errmark.With(err, errTransient)
	}

	isLogin := resp.Request.Method == http.MethodPost
	if code == http.StatusForbidden || code == http.StatusBadRequest && isLogin {
		return errmark.With(err, errRefused)
	}
	return err
}
