package nativedocker

// This file gets logins from Docker's credential helpers, such as the one that `gcloud auth configure-docker` sets up.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// Values of the helpers' protocol.
const (
	helperPrefix      = "docker-credential-"
	identityTokenUser = "<token>"
	noLoginMessage    = "credentials not found in native keychain"
)

// helperScript passes a registry's address to a helper. Only the helper's standard error reaches the log.
const helperScript = `printf %s "$2" | "$1" get > "$3"`

// helpers returns the name of the helper for each registry's address. The default store is asked for the addresses in
// "auths", where `docker login` leaves an empty entry, and for those in pushedTo.
func (f configFile) helpers(pushedTo []string) (map[string]string, error) {
	all, auths, err := f.read()
	if err != nil {
		return nil, err
	}

	var store string
	var own map[string]string
	_ = json.Unmarshal(all["credsStore"], &store) // both keys are optional
	_ = json.Unmarshal(all["credHelpers"], &own)

	helpers := make(map[string]string)
	for address := range auths {
		helpers[address] = store
	}
	for _, host := range pushedTo {
		helpers[authKey(host)] = store
	}
	maps.Copy(helpers, own)
	maps.DeleteFunc(helpers, func(_, name string) bool { return name == "" })
	return helpers, nil
}

// addHelperLogins asks the helpers for the logins that a build may need and does not have. A helper can take a second,
// and gcloud's has many registries, so it skips those that the build does not name.
//
// The error of a helper is only a warning, because the registry may need no login.
func (r *Runner) addHelperLogins(ctx context.Context, step *steps.NativeStep, request *imagebuild.Request) error {
	b := &request.Build
	var pushedTo []string
	if b.Push {
		for _, tag := range b.Tags {
			pushedTo = append(pushedTo, registryOf(tag))
		}
	}

	r.files.Lock()
	helpers, err := configOf(step).helpers(pushedTo)
	dockerfile, _ := os.ReadFile("/" + b.File) // the builder reports the error
	r.files.Unlock()
	if err != nil {
		return err
	}
	sources := string(dockerfile) + "\n" + strings.Join(slices.Collect(maps.Values(b.Args)), "\n")

	for _, address := range slices.Sorted(maps.Keys(helpers)) {
		host := dockerinputs.Host(address)
		_, hasLogin := request.Logins[host]
		isUsed := host == dockerHub || slices.Contains(pushedTo, host) || strings.Contains(sources, host)
		if hasLogin || !isUsed {
			continue
		}

		program := helperPrefix + helpers[address]
		login, err := r.askHelper(ctx, step, program, address)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			step.Printf("warning: %s has no login for %s: %v", program, host, err)
		case login != registry.Login{}:
			request.Logins[host] = login
		}
	}
	return nil
}

// registryOf returns the host of an image's registry.
func registryOf(image string) string {
	if host, _, ok := strings.Cut(image, "/"); ok && registry.IsHost(host) {
		return dockerinputs.Host(host)
	}
	return dockerHub
}

// askHelper runs a helper in the job's container. The login is zero if the helper has none for the address.
func (r *Runner) askHelper(ctx context.Context, step *steps.NativeStep, program, address string) (registry.Login, error) {
	out, err := os.CreateTemp(r.Job.Temp, "_login")
	if err != nil {
		return registry.Login{}, err
	}
	defer func() { _ = os.Remove(out.Name()) }() // or else with the job's directory
	_ = out.Close()                              // nothing is buffered

	argv := []string{"/bin/sh", "-c", helperScript, "sh", program, address, out.Name()}
	_, runErr := step.Build(ctx, steps.Process{Argv: argv, Env: step.Env})
	data, err := os.ReadFile(out.Name())
	if string(bytes.TrimSpace(data)) == noLoginMessage {
		return registry.Login{}, nil
	}
	if err = cmp.Or(runErr, err); err != nil {
		return registry.Login{}, err
	}

	var response struct{ Username, Secret string }
	if json.Unmarshal(data, &response) != nil { // the error could quote the secret
		return registry.Login{}, errors.New("its output is not JSON")
	}
	if response.Secret == "" {
		return registry.Login{}, nil
	}

	r.maskLogin(response.Username, response.Secret)
	if response.Username == identityTokenUser {
		return registry.Login{IdentityToken: response.Secret}, nil
	}
	return registry.Login{Username: response.Username, Password: response.Secret}, nil
}
