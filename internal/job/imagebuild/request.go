package imagebuild

// This file adapts a builder to the builds that a job describes while it runs, as the steps of a workflow do.

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/pipeline"
)

// Request describes a build for a builder whose Config has OnRequest. Any process of the job can send one.
type Request struct {
	// Build has paths that are relative to Step.Workspace.
	Build    pipeline.ImageBuild `json:"build"`
	ByDigest bool                `json:"by_digest,omitempty"` // a push creates no tags
	// Annotations are those of each image, and IndexAnnotations those of the manifest list.
	Annotations      map[string]string `json:"annotations,omitempty"`
	IndexAnnotations map[string]string `json:"index_annotations,omitempty"`

	// Logins holds the job's own credentials, by registry host. Only these can push.
	Logins map[string]registry.Login `json:"logins,omitempty"`
	// Local lists registries on the job's loopback, in addition to those in the tags and in Logins.
	Local []string `json:"local,omitempty"`
	// Cache names the directory in LayersDir that has the layers. It is empty with Build.NoCache.
	Cache string `json:"cache,omitempty"`

	// Program, if not nil, runs in the built image.
	Program *Program `json:"program,omitempty"`
}

// For returns the builder for one request. r must be nil unless the Config has OnRequest.
func (b *Builder) For(r *Request) (*Builder, error) {
	switch {
	case b.cfg.OnRequest != (r != nil):
		return nil, configErrorf("the builder does not accept this kind of request")
	case r == nil:
		return b, nil
	case !filepath.IsLocal(r.Build.Context) || !filepath.IsLocal(r.Build.File) || !r.Build.NoCache && !filepath.IsLocal(r.Cache):
		return nil, configErrorf("the build has a path outside the job's directories")
	case r.Build.Push && len(r.Build.Tags) == 0:
		return nil, configErrorf("the build has no tag to push to")
	}
	cfg := b.cfg
	cfg.Build, cfg.request, cfg.Logins, cfg.pullLogins = r.Build, *r, r.Logins, make(map[string]registry.Login)
	for host, login := range b.cfg.Logins {
		if !registry.IsLoopback(host) { // the job decides what listens there
			cfg.pullLogins[host] = login
		}
	}
	cfg.Insecure = slices.Concat(cfg.Insecure, r.loopbackHosts())
	if err := os.RemoveAll(temporaryStore); err != nil {
		return nil, fmt.Errorf("remove the layers of an earlier build: %w", err)
	}
	return &Builder{cfg}, nil
}

// loopbackHosts returns the request's registries on loopback. As in Docker, they need no TLS.
func (r *Request) loopbackHosts() []string {
	hosts := slices.Clone(r.Local)
	for host := range r.Logins {
		hosts = append(hosts, host)
	}
	for _, tag := range r.Build.Tags {
		host, _, _ := strings.Cut(tag, "/")
		hosts = append(hosts, host)
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return !registry.IsLoopback(host) || !registry.IsHost(host) })
}

// login returns the credentials for a registry.
func (c *Config) login(host string, push bool) (registry.Login, bool) {
	login, ok := c.Logins[host]
	if !ok && !push {
		login, ok = c.pullLogins[host]
	}
	return login, ok
}

// annotations returns those of each image, or nil if nothing is annotated. A single image has no manifest list, so it
// gets that one's too.
func (c *Config) annotations() map[string]string {
	r := &c.request
	if len(r.Annotations)+len(r.IndexAnnotations) == 0 {
		return nil
	}
	all := make(map[string]string)
	if len(c.Build.Platforms) <= 1 {
		maps.Copy(all, r.IndexAnnotations)
	}
	maps.Copy(all, r.Annotations)
	return all
}
