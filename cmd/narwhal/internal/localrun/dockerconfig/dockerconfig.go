// Package dockerconfig reads the docker command's client configuration for `narwhal run`: which
// engine to use, and the credentials for registries.
//
// Invariant: it only reads, and no error contains a credential. Start reading at Load.
package dockerconfig

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/docker/cli/cli/config/credentials"
	"github.com/docker/cli/cli/config/types"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/registry"
)

// Config is the configuration directory of the docker command.
type Config struct {
	dir     string
	file    *configfile.ConfigFile
	loadErr error
}

// Load reads the directory that DOCKER_CONFIG names, or ~/.docker. It need not exist. If
// config.json is invalid, Credentials reports that, and Engine uses what could be read.
func Load() *Config {
	c := &Config{dir: cmp.Or(os.Getenv("DOCKER_CONFIG"), config.Dir())}
	c.file, c.loadErr = config.Load(c.dir)
	if _, unreadable := errors.AsType[*os.PathError](c.loadErr); c.loadErr != nil && !unreadable {
		// The parser's error can quote the file.
		c.loadErr = fmt.Errorf("%s is not valid JSON, or has a malformed auth entry", c.file.Filename)
	}
	return c
}

// dockerHubKey is the name under which docker stores the credentials for docker.io.
const dockerHubKey = "https://index.docker.io/v1/"

// LoggedIn returns the hosts that `docker login` has recorded, also if a credential store has the password.
func (c *Config) LoggedIn() (hosts []string) {
	for key := range c.file.AuthConfigs {
		hosts = append(hosts, registry.NameOf(credentials.ConvertToHostname(key)))
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { return !registry.IsHost(host) })
}

// Credentials returns the credentials for a registry's host, or nil if there are none. It asks the
// registry's credential helper or else the credential store, and then looks at config.json.
func (c *Config) Credentials(host string) (*executor.Credentials, error) {
	if c.loadErr != nil {
		return nil, fmt.Errorf("cannot read Docker's credentials for %s: %w", host, c.loadErr)
	}
	keys := []string{host}
	if host == "docker.io" {
		keys = []string{dockerHubKey, host}
	}
	auth, err := c.file.GetAuthConfig(keys[0])
	if found := convert(auth); found != nil && err == nil {
		return found, nil
	}
	for _, key := range keys {
		stored, _ := credentials.NewFileStore(c.file).Get(key) // it returns no error
		if found := convert(stored); found != nil {
			return found, nil
		}
	}
	if err != nil {
		helper := cmp.Or(c.file.CredentialHelpers[keys[0]], c.file.CredentialsStore)
		// After "out:", the error quotes the helper's output, which can hold a credential.
		cause, _, _ := strings.Cut(err.Error(), ", out:")
		return nil, fmt.Errorf("run docker-credential-%s for %s: %s", helper, host, cause)
	}
	return nil, nil
}

func convert(auth types.AuthConfig) *executor.Credentials {
	switch {
	case auth.IdentityToken != "":
		return &executor.Credentials{Username: executor.IdentityTokenUser, Password: auth.IdentityToken}
	case auth.Username != "" || auth.Password != "":
		return &executor.Credentials{Username: auth.Username, Password: auth.Password}
	}
	return nil
}
