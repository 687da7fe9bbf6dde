package dockerconfig_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/localrun/dockerconfig"
)

// load writes a configuration directory, which is also the PATH, and loads it with only the
// variables in env set.
func load(t *testing.T, files map[string]string, env string) *dockerconfig.Config {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	const unset = "DOCKER_HOST= DOCKER_CONTEXT= DOCKER_TLS= DOCKER_TLS_VERIFY= DOCKER_AUTH_CONFIG= "
	for entry := range strings.FieldsSeq(unset + env) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir)
	return dockerconfig.Load()
}

func TestLoggedIn(t *testing.T) {
	const config = `{"auths": {"https://index.docker.io/v1/": {}, "docker.io": {}, "r.example:5000": {}, "no host": {}}}`
	got := load(t, map[string]string{"config.json": config}, "").LoggedIn()
	if strings.Join(got, " ") != "docker.io r.example:5000" {
		t.Errorf("got %q", got)
	}
}

func TestEngine(t *testing.T) {
	files := map[string]string{"config.json": `{"currentContext": "rootless"}`}
	for name, host := range map[string]string{"rootless": "unix:///rootless.sock", "other": "unix:///other.sock", "far": "ssh://far"} {
		path := fmt.Sprintf("contexts/meta/%x/meta.json", sha256.Sum256([]byte(name)))
		files[path] = fmt.Sprintf(`{"Name": %q, "Metadata": {}, "Endpoints": {"docker": {"Host": %q}}}`, name, host)
	}
	for _, c := range []struct{ env, want, wantErr string }{
		{want: "unix:///rootless.sock"},
		{env: "DOCKER_CONTEXT=other", want: "unix:///other.sock"},
		{env: "DOCKER_CONTEXT=default"},
		{env: "DOCKER_CONTEXT=other DOCKER_HOST=unix:///env.sock", want: "unix:///env.sock"},
		{env: "DOCKER_HOST=localhost:2375", want: "tcp://localhost:2375"},
		{env: "DOCKER_HOST=tcp://far:2376 DOCKER_TLS_VERIFY=1", wantErr: "DOCKER_HOST uses tcp with TLS"},
		{env: "DOCKER_HOST=/run/docker.sock", wantErr: "unix:///"},
		{env: "DOCKER_CONTEXT=far", wantErr: `context "far" uses ssh`},
		{env: "DOCKER_CONTEXT=missing", wantErr: "docker context use"},
	} {
		got, err := load(t, files, c.env).Engine()
		if got != c.want || (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%s: got %q, %v", c.env, got, err)
		}
	}
	if got, err := load(t, nil, "").Engine(); got != "" || err != nil {
		t.Errorf("without a configuration: got %q, %v", got, err)
	}
}

func TestCredentials(t *testing.T) {
	const secret = "hunter2"
	inline := `{"auth": "` + base64.StdEncoding.EncodeToString([]byte("file:"+secret)) + `"}`
	files := map[string]string{
		"docker-credential-echo":   "#!/bin/sh\nread -r key\n" + `echo "{\"Username\": \"$key\", \"Secret\": \"hunter2\"}"`,
		"docker-credential-token":  "#!/bin/sh\n" + `echo '{"Username": "<token>", "Secret": "hunter2"}'`,
		"docker-credential-empty":  "#!/bin/sh\necho credentials not found in native keychain; exit 1",
		"docker-credential-broken": "#!/bin/sh\necho hunter2; exit 1",
	}
	for _, c := range []struct{ config, host, wantUser, wantErr string }{
		{config: `{}`, host: "r.test"},
		{config: `{"auths": {"https://r.test/v1/": ` + inline + `}}`, host: "r.test", wantUser: "file"},
		{config: `{"auths": {"docker.io": ` + inline + `}}`, host: "docker.io", wantUser: "file"},
		{config: `{"credsStore": "echo"}`, host: "r.test", wantUser: "r.test"},
		{config: `{"credsStore": "echo"}`, host: "docker.io", wantUser: "https://index.docker.io/v1/"},
		{config: `{"credsStore": "echo", "credHelpers": {"r.test": "token"}}`, host: "r.test", wantUser: "<token>"},
		{config: `{"credsStore": "empty"}`, host: "r.test"},
		{config: `{"credsStore": "empty", "auths": {"r.test": ` + inline + `}}`, host: "r.test", wantUser: "file"},
		{config: `{"credsStore": "broken"}`, host: "r.test", wantErr: "docker-credential-broken"},
		{config: `{"auths": {"r.test": {"auth": "hunter2"}}}`, host: "r.test", wantErr: "config.json"},
	} {
		files["config.json"] = c.config
		got, err := load(t, files, "").Credentials(c.host)
		if (err == nil) != (c.wantErr == "") ||
			err != nil && (!strings.Contains(err.Error(), c.wantErr) || strings.Contains(err.Error(), secret)) {
			t.Errorf("%s: error %v", c.config, err)
		}
		if (got == nil) != (c.wantUser == "") || got != nil && (got.Username != c.wantUser || got.Password != secret) {
			t.Errorf("%s: got %#v, want user %q", c.config, got, c.wantUser)
		}
	}
}
