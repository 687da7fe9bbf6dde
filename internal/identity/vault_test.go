package identity

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/testing/vaulttest"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func (c *cluster) newVault() *vaulttest.Server {
	v := vaulttest.New(c.t, c.url, map[string]string{"main": "repo:acme/api:ref:refs/heads/main", "other": "repo:acme/web:upload"},
		map[string]string{
			"secret/data/db":     `{"data": {"data": {"password": "hidden", "port": 5432, "nul": "hidden\u0000"}, "metadata": {"version": 3}}}`,
			"kv/db":              `{"data": {"data": "first version"}}`,
			"database/creds/app": `{"lease_id": "database/creds/app/1", "data": {"username": "u", "password": "p"}}`,
			"proxy/page":         `hidden`,
		})
	c.set(settings.VaultURL, v.URL)
	c.set(settings.VaultRole, "main")
	return v
}

func (c *cluster) readVault(role string, refs map[string]string) (map[string]string, error) {
	s, b, j := c.job(&credential.Spec{Vault: refs, VaultRole: role})
	response, err := c.VaultSecrets(c.t.Context(), s, b, j)
	return response.Secrets, err
}

func TestVaultSecrets(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	v := c.newVault()
	got, err := c.readVault("", map[string]string{"A": "secret/data/db#password", "B": "secret/data/db#port", "C": "kv/db#data"})
	if want := map[string]string{"A": "hidden", "B": "5432", "C": "first version"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v: %v", got, err)
	}
	if logins, reads := v.Counts(); logins != 0 || reads != 2 {
		t.Errorf("%d logins remain after %d reads, want 0 after 2", logins, reads)
	}

	got, err = c.readVault("", map[string]string{"U": "database/creds/app#username", "P": "database/creds/app#password"})
	if logins, reads := v.Counts(); err != nil || got["U"] != "u" || logins != 1 || reads != 3 {
		t.Errorf("a dynamic secret needs one read, and its login; got %v, %d logins and %d reads: %v", got, logins, reads, err)
	}
}

// Each request fails once.
func TestVaultRetriesTransientErrors(t *testing.T) {
	t.Parallel()
	status := func(code int) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) { w.WriteHeader(code) }
	}
	truncate := func(w http.ResponseWriter) {
		w.Header().Set("Content-Length", "100")
		_, _ = io.WriteString(w, `{"auth"`)
	}

	c := newCluster(t)
	for name, x := range map[string]struct {
		fail    func(http.ResponseWriter)
		isFinal bool
	}{
		"a standby lags":         {fail: status(http.StatusPreconditionFailed)},
		"the leader changes":     {fail: status(http.StatusInternalServerError)},
		"sealed":                 {fail: status(http.StatusServiceUnavailable)},
		"a rate limit":           {fail: status(http.StatusTooManyRequests)},
		"the connection closes":  {fail: func(http.ResponseWriter) { panic(http.ErrAbortHandler) }},
		"the response is cut":    {fail: truncate},
		"not initialized":        {fail: status(http.StatusNotImplemented), isFinal: true},
		"the policy excludes it": {fail: status(http.StatusForbidden), isFinal: true},
	} {
		var requests atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); requests.Add(1)%2 == 1 {
				x.fail(w)
			} else if r.Method == http.MethodGet || strings.Contains(string(body), "jwt") {
				_, _ = io.WriteString(w, `{"auth": {"client_token": "login"}, "data": {"password": "hidden"}}`)
			}
		}))
		c.set(settings.VaultURL, server.URL)
		got, err := c.readVault("", map[string]string{"A": "kv/db#password"})
		server.Close()

		if x.isFinal && (err == nil || requests.Load() != 1) || !x.isFinal && got["A"] != "hidden" {
			t.Errorf("%s: got %v after %d requests: %v", name, got, requests.Load(), err)
		}
	}
}

func TestVaultErrors(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	if _, err := c.readVault("", map[string]string{"A": "kv/db#data"}); err == nil || !strings.Contains(err.Error(), settings.VaultURL) {
		t.Errorf("without a server, got %v", err)
	}
	v := c.newVault()
	for _, x := range []struct{ role, ref, want string }{
		{"other", "kv/db#data", "log in as repo:acme/api:ref:refs/heads/main with the role other: 400"},
		{"", "secret/db#password", "MOUNT/data/NAME"},
		{"", "secret/data/db#user", "no such field"},
		{"", "secret/data/db#nul", "cannot hold the value"},
		{"", "proxy/page#a", "is not Vault's"},
	} {
		_, err := c.readVault(x.role, map[string]string{"A": x.ref})
		if err == nil || !strings.Contains(err.Error(), x.want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: got %v, want %q", x.ref, err, x.want)
		}
	}
	if logins, _ := v.Counts(); logins != 0 {
		t.Errorf("%d logins remain", logins)
	}

	redirects := httptest.NewServer(http.RedirectHandler(v.URL+"/v1/auth/jwt/login", http.StatusTemporaryRedirect))
	defer redirects.Close()
	c.set(settings.VaultURL, redirects.URL)
	if _, err := c.readVault("", map[string]string{"A": "kv/db#data"}); err == nil || !strings.Contains(err.Error(), "redirects") {
		t.Errorf("after a redirect, got %v", err)
	}
}

// A workflow often tests each branch and publishes only main, in one job.
func TestWorkflowRunsWithoutARefusedSecret(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.newVault()
	c.set(settings.Workflows, "true")
	c.set(settings.VaultRole, "other") // it admits none of these jobs
	c.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: "preview", By: "admin"}})

	workflow := &jobspec.Spec{File: ".github/workflows/ci.yml", Key: "test", RunsIf: jobspec.Succeeded}
	for name, x := range map[string]struct {
		ref  string
		job  pipeline.Job
		runs bool
	}{
		"another branch":     {"refs/heads/topic", pipeline.Job{Workflow: workflow}, true},
		"a protected branch": {"refs/heads/main", pipeline.Job{Workflow: workflow}, false},
		"a deployment":       {"refs/heads/topic", pipeline.Job{Workflow: workflow, Environment: "preview"}, false},
		"narwhal.yml":        {"refs/heads/topic", pipeline.Job{}, false},
	} {
		x.job.Name = "test"
		x.job.Credentials = &credential.Spec{Vault: map[string]string{"A": "kv/db#data"}}
		s, b, j := c.plan(x.ref, x.job)

		got, err := c.VaultSecrets(t.Context(), s, b, j)
		runs := err == nil && maps.Equal(got.Secrets, map[string]string{"A": ""}) && got.Warning != ""
		if runs != x.runs || !runs && !errors.Is(err, errRefused) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestWorkflowKeepsTheSecretsThatItsPolicyAllows(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/kv/release" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = io.WriteString(w, `{"data": {"token": "hidden"}}`)
	}))
	defer server.Close()

	v := &vault{url: server.URL, http: server.Client()}
	got, err := v.readAll(t.Context(), map[string]string{"A": "kv/release#token", "B": "kv/test#token"})
	if !errors.Is(err, errRefused) || !maps.Equal(got, map[string]string{"B": "hidden"}) {
		t.Errorf("got %v, %v", got, err)
	}
}
