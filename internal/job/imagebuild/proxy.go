package imagebuild

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// proxiedHosts returns the registries that buildah cannot reach by itself.
func (c *Config) proxiedHosts() []string {
	hosts := slices.AppendSeq(slices.Clone(c.Insecure), maps.Keys(c.Logins))
	hosts = slices.AppendSeq(hosts, maps.Keys(c.pullLogins))
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// pathOfHost returns a registry's host and port as a component of a repository name.
func pathOfHost(host string) string { return strings.ToLower(strings.ReplaceAll(host, ":", "_")) }

// proxy forwards reads of manifests and blobs to other registries, with the job's credentials. It forwards nothing else.
type proxy struct {
	registries *registries
	logf       func(format string, args ...any)
}

// ServeHTTP handles GET and HEAD for a pattern with the wildcards host and path.
func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	repository, kind, reference, ok := p.parse(r.PathValue("host"), r.PathValue("path"))
	if !ok {
		writeError(w, http.StatusNotFound, "UNSUPPORTED", "not a manifest or a blob")
		return
	}
	header := http.Header{"Accept": r.Header["Accept"], "Range": r.Header["Range"]}
	resp, err := p.registries.get(r.Context(), r.Method, repository, kind+"/"+reference, header)
	if err != nil {
		err = p.registries.explain(repository.Registry, false, err)
		if kind == "manifests" && r.Context().Err() == nil {
			p.logf("cannot pull %s: %v", repository, err)
		}
		writeError(w, statusOf(err), "UNKNOWN", err.Error())
		return
	}
	defer func() { _ = resp.Body.Close() }()
	for _, key := range []string{"Content-Type", "Content-Length", "Content-Range", "Docker-Content-Digest"} {
		w.Header()[key] = resp.Header[key]
	}
	w.WriteHeader(resp.StatusCode)
	if _, err := io.Copy(w, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
}

// parse splits a path of the form REPOSITORY/KIND/REFERENCE, where KIND is manifests or blobs.
func (p *proxy) parse(hostPath, rest string) (repository name.Repository, kind, reference string, ok bool) {
	hosts := p.registries.cfg.proxiedHosts()
	i := slices.IndexFunc(hosts, func(host string) bool { return pathOfHost(host) == hostPath })
	dir, reference := path.Split(rest)
	repositoryPath, kind := path.Split(strings.TrimSuffix(dir, "/"))
	if i < 0 || kind != "manifests" && kind != "blobs" || path.Clean("/"+rest) != "/"+rest || repositoryPath == "" {
		return repository, "", "", false
	}
	registry, err := name.NewRegistry(hosts[i], p.registries.options(hosts[i])...)
	return registry.Repo(strings.TrimSuffix(repositoryPath, "/")), kind, reference, err == nil
}

// writeError writes an error response of the OCI distribution protocol.
func writeError(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string][]map[string]string{"errors": {{"code": code, "message": message}}})
}
