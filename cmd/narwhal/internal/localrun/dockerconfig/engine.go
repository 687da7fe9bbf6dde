package dockerconfig

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/context/store"
)

// Engine returns the address of the engine that the docker command would use: DOCKER_HOST, else
// the context that DOCKER_CONTEXT names, else the current context. It is empty for the default
// socket.
func (c *Config) Engine() (string, error) {
	if host := strings.TrimSpace(os.Getenv("DOCKER_HOST")); host != "" {
		usesTLS := os.Getenv("DOCKER_TLS_VERIFY") != "" || os.Getenv("DOCKER_TLS") != ""
		return checkHost("DOCKER_HOST", host, usesTLS)
	}
	name := cmp.Or(os.Getenv("DOCKER_CONTEXT"), c.file.CurrentContext)
	if name == "" || name == "default" {
		return "", nil
	}
	return c.contextHost(name)
}

// endpoint is the part of a context's metadata that locates the engine.
type endpoint struct {
	Host          string
	SkipTLSVerify bool
}

func (c *Config) contextHost(name string) (string, error) {
	const kind = "docker"
	contexts := store.New(filepath.Join(c.dir, "contexts"),
		store.NewConfig(nil, store.EndpointTypeGetter(kind, func() any { return &endpoint{} })))
	source := fmt.Sprintf("Docker context %q", name)
	metadata, err := contexts.GetMetadata(name)
	if err != nil {
		return "", fmt.Errorf(`read %s: %w; choose another with "docker context use", or pass --docker-socket`, source, err)
	}
	tlsFiles, err := contexts.ListTLSFiles(name)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", source, err)
	}
	engine, _ := metadata.Endpoints[kind].(endpoint)
	return checkHost(source, engine.Host, engine.SkipTLSVerify || len(tlsFiles[kind]) > 0)
}

// checkHost accepts a Unix socket or plain TCP. Jobs mount directories of this machine, so a
// remote engine cannot run them.
func checkHost(source, host string, usesTLS bool) (string, error) {
	scheme, _, hasScheme := strings.Cut(host, "://")
	switch {
	case !hasScheme && host != "" && !filepath.IsAbs(host): // docker reads host:port as TCP
		return checkHost(source, "tcp://"+host, usesTLS)
	case scheme == "unix", scheme == "tcp" && !usesTLS:
		return host, nil
	case scheme == "tcp":
		scheme = "tcp with TLS"
	case !hasScheme:
		return "", fmt.Errorf("%s is %q; want an address such as unix:///run/user/1000/docker.sock", source, host)
	}
	return "", fmt.Errorf("%s uses %s, which narwhal does not support: jobs need an engine on this machine; "+
		"pass its socket with --docker-socket", source, scheme)
}
