package imagebuild

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	docker "github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/codepr/narwhal/internal/job/registry"
)

// registries is the client for remote registries, with the credentials of a build.
type registries struct {
	*registry.Client
	cfg *Config
}

func newRegistries(cfg *Config, getenv func(string) string) *registries {
	isInsecure := func(host string) bool { return slices.Contains(cfg.Insecure, host) }
	return &registries{registry.NewClient(cfg.Roots, registry.ProxyOf(getenv), isInsecure), cfg}
}

func (r *registries) login(repository name.Repository, push bool) registry.Login {
	login, _ := r.cfg.login(registry.NameOf(repository.RegistryStr()), push)
	return login
}

// parseTag finds the registry by Docker's rules, as the leader does when it checks the restrictions of the credentials.
// The rules of package name differ.
func (r *registries) parseTag(text string) (name.Tag, error) {
	named, err := docker.ParseNormalizedNamed(text)
	tagged, ok := named.(docker.NamedTagged)
	if err != nil || !ok {
		return name.Tag{}, configErrorf("build.tags: %q is not an image name with a tag", text)
	}
	repository, err := r.Repository(docker.Domain(tagged), docker.Path(tagged))
	if err != nil {
		return name.Tag{}, configErrorf("build.tags: %v", err)
	}
	return repository.Tag(tagged.Tag()), nil
}

// checkPush starts and cancels an upload to each repository, so that a push that cannot work fails before the build.
func (r *registries) checkPush(ctx context.Context, tags []string) error {
	checked := make(map[name.Repository]bool)
	for _, text := range tags {
		tag, err := r.parseTag(text)
		if err != nil {
			return err
		}
		if checked[tag.Repository] {
			continue
		}
		checked[tag.Repository] = true
		if err := r.tryUpload(ctx, tag.Repository); err != nil {
			return fmt.Errorf("cannot push to %s: %w", tag.Repository, r.explain(tag.Repository, true, err))
		}
	}
	return nil
}

// tryUpload is like remote.CheckPushPermission, which cannot be canceled.
func (r *registries) tryUpload(ctx context.Context, repository name.Repository) error {
	client, err := r.Authenticate(ctx, repository, r.login(repository, true), transport.PushScope)
	if err != nil {
		return err
	}
	send := func(method, url string) (location string, err error) {
		req, err := http.NewRequestWithContext(ctx, method, url, nil)
		if err != nil {
			return "", err
		}
		resp, err := client.Do(req)
		if err != nil {
			return "", err
		}
		defer func() { _ = resp.Body.Close() }()
		if upload, err := resp.Location(); err == nil {
			location = upload.String()
		}
		return location, transport.CheckError(resp, http.StatusAccepted, http.StatusCreated)
	}
	upload, err := send(http.MethodPost, registry.URL(repository, "blobs/uploads/"))
	if err != nil {
		return err
	}
	if upload != "" {
		_, _ = send(http.MethodDelete, upload) // some registries only let unfinished uploads expire
	}
	return nil
}

func (r *registries) push(ctx context.Context, text string, m manifest) error {
	tag, err := r.parseTag(text)
	if err != nil {
		return err
	}
	var target name.Reference = tag
	if r.cfg.request.ByDigest {
		digest, err := m.Digest()
		if err != nil {
			return err
		}
		target = tag.Digest(digest.String())
	}
	err = remote.Push(target, m, remote.WithContext(ctx), remote.WithAuth(r.login(tag.Repository, true).Authenticator()),
		remote.WithTransport(r), remote.WithUserAgent("narwhal"))
	if err != nil {
		return fmt.Errorf("cannot push %s: %w", text, r.explain(tag.Repository, true, err))
	}
	return nil
}

// explain adds the fix to an error from a registry.
func (r *registries) explain(repository name.Repository, push bool, err error) error {
	host := registry.NameOf(repository.RegistryStr())
	_, hasLogin := r.cfg.login(host, push)
	nothingOnLoopback := strings.Contains(err.Error(), "connection refused") && registry.IsLoopback(host)

	switch {
	case registry.IsDenied(err) && !hasLogin && push && r.cfg.OnRequest:
		return fmt.Errorf("%w; log in to %s with docker/login-action, because stored credentials only pull here", err, host)
	case nothingOnLoopback && r.cfg.OnRequest:
		return fmt.Errorf(`no registry listens on the job's %s; add a service with "ports", or use an address of the host`, host)
	case nothingOnLoopback:
		return fmt.Errorf("%s is the builder's own container, where no registry listens; use an address of the host", host)
	}
	return r.cfg.Explain(host, hasLogin, err)
}
