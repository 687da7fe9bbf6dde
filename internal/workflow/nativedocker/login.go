package nativedocker

// This file keeps logins where `docker login` does, so that tools such as helm, ko and cosign share them with the builder.

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// auth is an entry of "auths" in Docker's configuration.
type auth struct {
	Auth          []byte `json:"auth,omitempty"` // USER:PASSWORD
	IdentityToken string `json:"identitytoken,omitempty"`
}

// configFile is the path of Docker's configuration.
type configFile string

func configOf(step *steps.NativeStep) configFile {
	dir := cmp.Or(step.Getenv("DOCKER_CONFIG"), filepath.Join(cmp.Or(step.Getenv("HOME"), "/"), ".docker"))
	return configFile(filepath.Join(inDir(step.GitHub.Get("workspace").String(), dir), "config.json"))
}

func (f configFile) read() (all map[string]json.RawMessage, auths map[string]auth, err error) {
	all, auths = make(map[string]json.RawMessage), make(map[string]auth)
	data, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 {
		return all, auths, nil
	}
	if err != nil {
		return nil, nil, err
	}
	invalid := json.Unmarshal(data, &all) != nil || all["auths"] != nil && json.Unmarshal(all["auths"], &auths) != nil
	if invalid || all == nil || auths == nil { // the decoder's error could quote a password
		return nil, nil, fmt.Errorf("%s is not a valid configuration of Docker; correct or delete it", f)
	}
	return all, auths, nil
}

// update changes the logins, and keeps the file's other settings.
func (r *Runner) update(f configFile, change func(auths map[string]auth)) error {
	r.files.Lock()
	defer r.files.Unlock()
	all, auths, err := f.read()
	if err != nil {
		return err
	}
	change(auths)
	all["auths"], _ = json.Marshal(auths) // strings always encode
	data, _ := json.Marshal(all)          // its values are valid JSON
	return cmp.Or(os.MkdirAll(filepath.Dir(string(f)), 0o700), os.WriteFile(string(f), data, 0o600))
}

// logins returns the credentials by registry host.
func (f configFile) logins() (map[string]registry.Login, error) {
	_, auths, err := f.read()
	logins := make(map[string]registry.Login)
	for address, a := range auths {
		if user, password, ok := strings.Cut(string(a.Auth), ":"); ok || a.IdentityToken != "" {
			logins[dockerinputs.Host(address)] = registry.Login{Username: user, Password: password, IdentityToken: a.IdentityToken}
		}
	}
	return logins, err
}

const dockerHub = "docker.io"

// authKey returns the name under which Docker stores the login for a registry.
func authKey(host string) string {
	if host == dockerHub {
		return "https://index.docker.io/v1/"
	}
	return host
}

// maskLogin also hides the form that the configuration and an HTTP header have.
func (r *Runner) maskLogin(user, password string) {
	r.Mask(password)
	r.Mask(base64.StdEncoding.EncodeToString([]byte(user + ":" + password)))
}

func (r *Runner) login(step *steps.NativeStep) error {
	all, err := dockerinputs.ParseLogins(step.Inputs)
	if err != nil {
		return err
	}
	added := make(map[string]auth)
	for _, c := range all {
		if c.Username == "" || c.Password == "" {
			return fmt.Errorf("the username or the password for %s is empty; a missing secret is empty, and forks and bots get none", c.Registry)
		}
		r.maskLogin(c.Username, c.Password)
		added[authKey(c.Registry)] = auth{Auth: []byte(c.Username + ":" + c.Password)}
	}

	file := configOf(step)
	if err := r.update(file, func(auths map[string]auth) { maps.Copy(auths, added) }); err != nil {
		return fmt.Errorf("store the login: %w", err)
	}
	for _, c := range all {
		step.Printf("stored the login for %s; the registry checks it when it is used", c.Registry)
	}
	if !strings.EqualFold(step.Inputs.Get("logout").String(), "false") {
		step.Post = func(context.Context) error {
			return r.update(file, func(auths map[string]auth) {
				for key := range added {
					delete(auths, key)
				}
			})
		}
	}
	return nil
}
