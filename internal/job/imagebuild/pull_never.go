package imagebuild

// This file applies --pull never. Buildah has no setting that blocks all registries but some. The registries that a
// Dockerfile names therefore go to the proxy, which refuses at once. Buildah's signature policy rejects any other, such
// as one whose name is joined from variables, but only after it has asked that registry for the manifest.

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// imagePolicy is the builder image's signature policy; see containers-policy.json(5).
const imagePolicy = "/etc/containers/policy.json"

var (
	imageSource  = lazyregexp.New(`(?im)(?:^\W*FROM\s+(?:--\S+\s+)*|\bfrom=|^\s*ARG\s+\w+=)["']?([\w.:/-]+)`)
	registryHost = lazyregexp.New(`^([a-z0-9-]+(\.[a-z0-9-]+)*:\d+|([a-z0-9-]+\.)+[a-z]+|(\d+\.){3}\d+)$`)
)

// BaseRegistries returns Docker Hub and the registries that a Dockerfile and its args seem to name.
func BaseRegistries(dockerfile []byte, args map[string]string) []string {
	names := slices.Collect(maps.Values(args))
	for _, match := range imageSource.FindAllStringSubmatch(string(textfile.Decode(dockerfile)), -1) {
		names = append(names, match[1])
	}

	hosts := []string{"docker.io"}
	for _, name := range names {
		if first, _, _ := strings.Cut(name, "/"); registryHost.MatchString(first) {
			hosts = append(hosts, first)
		}
	}
	return hosts
}

// knownHosts returns the registries that a build may ask for, as far as they are known.
func (c *Config) knownHosts() []string {
	hosts := slices.Concat(c.baseRegistries, c.configuredHosts())
	for _, mirror := range c.Mirrors {
		hosts = append(hosts, mirror.Registry, mirror.Host())
	}
	return hosts
}

type signaturePolicy struct {
	Default    json.RawMessage                       `json:"default"`
	Transports map[string]map[string]json.RawMessage `json:"transports"` // requirements, by transport and scope
}

// restrictPolicy returns a signature policy that rejects all registries but hosts, and keeps its requirements for those.
func restrictPolicy(original []byte, hosts []string) ([]byte, error) {
	policy := signaturePolicy{Transports: make(map[string]map[string]json.RawMessage)}
	if err := json.Unmarshal(original, &policy); err != nil {
		return nil, err
	}
	old := policy.Transports["docker"]

	scopes := map[string]json.RawMessage{"": json.RawMessage(`[{"type": "reject"}]`)}
	for _, host := range hosts {
		scopes[host] = requirementsFor(host, old, policy.Default)
		for scope, requirements := range old {
			if strings.HasPrefix(scope, host+"/") {
				scopes[scope] = requirements
			}
		}
	}

	policy.Transports["docker"] = scopes
	return json.Marshal(policy)
}

// requirementsFor returns those of the most specific scope that covers a whole registry.
func requirementsFor(host string, scopes map[string]json.RawMessage, fallback json.RawMessage) json.RawMessage {
	candidates := []string{host}
	domain, _, _ := strings.Cut(host, ":")
	for strings.Contains(domain, ".") {
		_, domain, _ = strings.Cut(domain, ".")
		candidates = append(candidates, "*."+domain)
	}

	for _, scope := range append(candidates, "") {
		if requirements, ok := scopes[scope]; ok {
			return requirements
		}
	}
	return fallback
}

// writePolicy writes the signature policy for a node with --pull never.
func (b *buildah) writePolicy() error {
	// The policy sees an image's own name, and not that of the mirror or the proxy.
	hosts := slices.DeleteFunc(b.cfg.knownHosts(), func(host string) bool {
		return !b.cfg.MayPull(host) && len(b.cfg.MirrorsOf(host)) == 0
	})

	original, err := os.ReadFile(imagePolicy)
	if err != nil {
		return fmt.Errorf("read the builder's signature policy: %w", err)
	}
	policy, err := restrictPolicy(original, append(hosts, b.registry))
	if err != nil {
		return fmt.Errorf("read %s: %w", imagePolicy, err)
	}
	return os.WriteFile(b.path("policy.json"), policy, 0o644)
}

// explainRefusal returns the error for a failed build, which names --pull never if that is the cause.
func (p *proxy) explainRefusal(err error) error {
	if host := p.refused.Load(); host != nil {
		return ConfigError(registry.PullNeverMessage(*host))
	}
	if p.registries.cfg.PullNever && strings.Contains(err.Error(), "rejected by policy") {
		return configErrorf("%v; narwhal runs with --pull never, and pulls only through a --registry-mirror", err)
	}
	return err
}
