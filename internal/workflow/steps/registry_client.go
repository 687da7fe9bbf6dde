package steps

// This file serves the logins that a step's own text does not show, such as those in script files and Makefiles.

import (
	_ "embed" // for registryClientScript
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed registry_client.sh
var registryClientScript []byte

// registryClients are the programs that registryClientScript can stand for.
var registryClients = []string{"buildah", "cosign", "crane", "docker", "helm", "ko", "oras", "podman", "regctl", "skopeo"}

// wrapRegistryClients puts registryClientScript first in the PATH of a script that can log in with the job's token. The
// caller calls remove when the script has ended.
func (r *runner) wrapRegistryClients(c *call, code string, env map[string]string) (remove func()) {
	var logins strings.Builder
	for _, host := range r.loginHosts() {
		if token := r.loginToken(host); token != "" {
			logins.WriteString(host + " " + token + "\n")
		}
	}

	hasToken := func(text string) bool { return strings.Contains(text, c.token()) } // also if the token is empty
	if logins.Len() == 0 || !hasToken(code) && !slices.ContainsFunc(slices.Collect(maps.Values(env)), hasToken) {
		return func() {}
	}

	// A script must not find a client that the job lacks, because it may test for one before it installs it.
	clients := slices.DeleteFunc(slices.Clone(registryClients), func(name string) bool {
		return r.Host.LookPath(name, env["PATH"]) == ""
	})
	if len(clients) == 0 {
		return func() {}
	}

	var dir string
	tokens, err := r.writeScript(c.token()+"\n"+logins.String(), "")
	if err == nil {
		dir, err = writeRegistryClients(r.job.Temp, tokens, clients)
	}
	if err == nil {
		env["PATH"] = dir + ":" + env["PATH"]
	} else {
		r.Host.Warnf("a login in a script file will not use the stored personal token: %v", err)
	}

	// The wrappers stay, because the script may have stored the path of one for a later step.
	return func() {
		_ = os.Remove(tokens) // the step may have removed both
		if dir != "" {
			_ = os.Remove(filepath.Join(dir, "tokens"))
		}
	}
}

// writeRegistryClients creates a directory in temp in which registryClientScript has the names of clients.
func writeRegistryClients(temp, tokens string, clients []string) (dir string, err error) {
	if dir, err = os.MkdirTemp(temp, "_login"); err != nil {
		return "", err
	}

	err = errors.Join(os.Chmod(dir, 0o755), os.Symlink(tokens, filepath.Join(dir, "tokens")))
	for _, name := range clients {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), registryClientScript, 0o755))
	}
	return dir, err
}
