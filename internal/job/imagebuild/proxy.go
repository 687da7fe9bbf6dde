package imagebuild

import (
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/codepr/narwhal/internal/job/registry"
)

// proxiedHosts returns the registries that buildah cannot reach by itself, or must not.
func (c *Config) proxiedHosts() []string {
	hosts := slices.Concat(c.configuredHosts(), slices.DeleteFunc(c.knownHosts(), c.MayPull))
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// configuredHosts returns the registries that have a login or may lack TLS.
func (c *Config) configuredHosts() []string {
	hosts := slices.AppendSeq(slices.Clone(c.Insecure), maps.Keys(c.Logins))
	return slices.AppendSeq(hosts, maps.Keys(c.pullLogins))
}

// pathOfHost returns a registry's host and port as a component of a repository name.
func pathOfHost(host string) string { return strings.ToLower(strings.ReplaceAll(host, ":", "_")) }

// proxy forwards reads of manifests and blobs to other registries, with the job's credentials. It forwards nothing else.
type proxy struct {
	registries *registries
	logf       func(format string, args ...any)
	refused    atomic.Pointer[string] // the last registry that --pull never has excluded
}

// ServeHTTP handles GET and HEAD for a pattern with the wildcards host and path.
func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	repository, kind, reference, ok := p.parse(r.PathValue("host"), r.PathValue("path"))
	if !ok {
		registry.WriteError(w, http.StatusNotFound, "UNSUPPORTED", "not a manifest or a blob")
		return
	}
	if host := repository.RegistryStr(); !p.registries.cfg.MayPull(host) {
		p.refused.Store(&host)
		registry.WriteError(w, http.StatusForbidden, "DENIED", registry.PullNeverMessage(host))
		return
	}

	header := http.Header{"Accept": r.Header["Accept"], "Range": r.Header["Range"]}
	login := p.registries.login(repository, false)
	resp, err := p.registries.Get(r.Context(), r.Method, repository, login, kind+"/"+reference, header)
	if err != nil {
		err = p.registries.explain(repository, false, err)
		if kind == "manifests" && r.Context().Err() == nil {
			p.logf("cannot pull %s: %v", repository, err)
		}
		registry.WriteError(w, registry.StatusOf(err), "UNKNOWN", err.Error())
		return
	}
	defer func() { _ = resp.Body.Close() }()
	registry.Relay(w, resp)
}

// parse splits a path of the form REPOSITORY/KIND/REFERENCE, where KIND is manifests or blobs.
func (p *proxy) parse(hostPath, rest string) (repository name.Repository, kind, reference string, ok bool) {
	hosts := p.registries.cfg.proxiedHosts()
	i := slices.IndexFunc(hosts, func(host string) bool { return pathOfHost(host) == hostPath })
	dir, reference := path.Split(rest)
	repositoryPath, kind := path.Split(strings.TrimSuffix(dir, "/"))
	isPlainPath := path.Clean("/"+rest) == "/"+rest && !strings.Contains(rest, "?")
	if i < 0 || kind != "manifests" && kind != "blobs" || !isPlainPath || repositoryPath == "" {
		return repository, "", "", false
	}
	repository, err := p.registries.Repository(hosts[i], strings.TrimSuffix(repositoryPath, "/"))
	return repository, kind, reference, err == nil
}
