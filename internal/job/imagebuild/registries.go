package imagebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	docker "github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"golang.org/x/net/http/httpproxy"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const (
	connectTimeout = 30 * time.Second
	// responseTimeout leaves a registry time to verify a large blob.
	responseTimeout = 5 * time.Minute
)

var errPlainHTTP = errors.New("plain HTTP is not allowed")

// registries is the client for remote registries.
type registries struct {
	cfg  *Config
	base *http.Transport

	mu      sync.Mutex
	readers map[name.Repository]*http.Client // authenticated for pulling
}

// newRegistries returns a client that uses the step's proxy variables for HTTPS. A proxy that the pipeline chooses would
// see the credentials in a plain request.
func newRegistries(cfg *Config, getenv func(string) string) *registries {
	proxyFor := (&httpproxy.Config{
		HTTPSProxy: cmp.Or(getenv("HTTPS_PROXY"), getenv("https_proxy")),
		NoProxy:    cmp.Or(getenv("NO_PROXY"), getenv("no_proxy")),
	}).ProxyFunc()
	base := tlstrust.NewPinnedTransport(cfg.Roots)
	base.Proxy = func(r *http.Request) (*url.URL, error) { return proxyFor(r.URL) }
	base.TLSHandshakeTimeout, base.ResponseHeaderTimeout = connectTimeout, responseTimeout
	base.DisableCompression, base.ForceAttemptHTTP2 = true, false
	return &registries{cfg: cfg, readers: make(map[name.Repository]*http.Client), base: base}
}

func (r *registries) close() { r.base.CloseIdleConnections() }

// RoundTrip rejects plain HTTP unless the operator allows it for the host; the library would use it for any private
// address. A download may be redirected anywhere without credentials, because its digest is checked.
func (r *registries) RoundTrip(req *http.Request) (*http.Response, error) {
	download := req.Response != nil && req.Method == http.MethodGet && req.Header.Get("Authorization") == "" &&
		strings.Contains(req.Response.Request.URL.Path, "/blobs/")
	if req.URL.Scheme != "https" && !download && !slices.Contains(r.cfg.Insecure, req.URL.Host) {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, errPlainHTTP
	}
	return r.base.RoundTrip(req)
}

func (r *registries) options(host string) []name.Option {
	if slices.Contains(r.cfg.Insecure, host) {
		return []name.Option{name.Insecure}
	}
	return nil
}

// hostOf returns the host under which a registry's credentials are stored.
func hostOf(registry name.Registry) string {
	if registry.RegistryStr() == name.DefaultRegistry {
		return "docker.io"
	}
	return registry.RegistryStr()
}

func (r *registries) authenticator(registry name.Registry, push bool) authn.Authenticator {
	login, ok := r.cfg.login(hostOf(registry), push)
	if !ok {
		return authn.Anonymous
	}
	return authn.FromConfig(authn.AuthConfig{
		Username: login.Username, Password: login.Password, IdentityToken: login.IdentityToken,
	})
}

// client returns a client that is authenticated for an action in a repository.
func (r *registries) client(ctx context.Context, repository name.Repository, action string) (*http.Client, error) {
	login := r.authenticator(repository.Registry, action != transport.PullScope)
	authenticated, err := transport.NewWithContext(ctx, repository.Registry, login, r, []string{repository.Scope(action)})
	return &http.Client{Transport: authenticated}, err
}

// get sends a GET or HEAD request for a path below a repository. A status other than 200 or 206 is an error.
func (r *registries) get(
	ctx context.Context, method string, repository name.Repository, path string, header http.Header,
) (*http.Response, error) {
	client, err := r.reader(ctx, repository)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, urlOf(repository, path), nil)
	if err != nil {
		return nil, err
	}
	req.Header = header
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

func urlOf(repository name.Repository, path string) string {
	u := url.URL{Scheme: repository.Scheme(), Host: repository.RegistryStr(), Path: "/v2/" + repository.RepositoryStr() + "/" + path}
	return u.String()
}

func (r *registries) reader(ctx context.Context, repository name.Repository) (*http.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if client := r.readers[repository]; client != nil {
		return client, nil
	}
	client, err := r.client(ctx, repository, transport.PullScope)
	if err == nil {
		r.readers[repository] = client
	}
	return client, err
}

// parseTag finds the registry by Docker's rules, as the leader does when it checks the restrictions of the credentials.
// The rules of package name differ.
func (r *registries) parseTag(text string) (name.Tag, error) {
	named, err := docker.ParseNormalizedNamed(text)
	tagged, ok := named.(docker.NamedTagged)
	if err != nil || !ok {
		return name.Tag{}, configErrorf("build.tags: %q is not an image name with a tag", text)
	}
	registry, err := name.NewRegistry(docker.Domain(tagged), r.options(docker.Domain(tagged))...)
	if err != nil {
		return name.Tag{}, configErrorf("build.tags: %v", err)
	}
	return registry.Repo(docker.Path(tagged)).Tag(tagged.Tag()), nil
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
			return fmt.Errorf("cannot push to %s: %w", tag.Repository, r.explain(tag.Registry, true, err))
		}
	}
	return nil
}

// tryUpload is like remote.CheckPushPermission, which cannot be canceled.
func (r *registries) tryUpload(ctx context.Context, repository name.Repository) error {
	client, err := r.client(ctx, repository, transport.PushScope)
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
	upload, err := send(http.MethodPost, urlOf(repository, "blobs/uploads/"))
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
	err = remote.Push(target, m, remote.WithContext(ctx), remote.WithAuth(r.authenticator(tag.Registry, true)),
		remote.WithTransport(r), remote.WithUserAgent("narwhal"))
	if err != nil {
		return fmt.Errorf("cannot push %s: %w", text, r.explain(tag.Registry, true, err))
	}
	return nil
}

// statusOf returns the status of the registry's response that caused err.
func statusOf(err error) int {
	if response, ok := errors.AsType[*transport.Error](err); ok {
		return response.StatusCode
	}
	return http.StatusBadGateway
}

// explain adds the fix to an error from a registry.
func (r *registries) explain(registry name.Registry, push bool, err error) error {
	host := hostOf(registry)
	_, hasLogin := r.cfg.login(host, push)
	denied := statusOf(err) == http.StatusUnauthorized || statusOf(err) == http.StatusForbidden
	// The library joins the errors of HTTPS and HTTP in a way that hides their types.
	switch text := err.Error(); {
	case denied && hasLogin:
		return fmt.Errorf("%w; check that the credentials for %s are valid and give this access", err, host)
	case denied && push && r.cfg.OnRequest:
		return fmt.Errorf("%w; log in to %s with docker/login-action, because stored credentials only pull here", err, host)
	case denied:
		return fmt.Errorf("%w; add credentials with `%s %s`", err, r.cfg.SignIn, host)
	case strings.Contains(text, "certificate signed by unknown authority"):
		return fmt.Errorf("the certificate of %s is signed by an unknown authority; "+
			"add the authority to the ca-bundle setting, or to the system's certificates on the node", host)
	case strings.Contains(text, "connection refused") && isLoopback(host) && r.cfg.OnRequest:
		return fmt.Errorf(`no registry listens on the job's %s; add a service with "ports", or use an address of the host`, host)
	case strings.Contains(text, "connection refused") && isLoopback(host):
		return fmt.Errorf("%s is the builder's own container, where no registry listens; use an address of the host", host)
	case strings.Contains(text, "HTTP response to HTTPS client"), strings.Contains(text, "not look like a TLS handshake"):
		if !slices.Contains(r.cfg.Insecure, host) {
			return fmt.Errorf("%s does not use TLS; to allow that, start narwhal with --insecure-registry %[1]s", host)
		}
	}
	return err
}

func isLoopback(host string) bool {
	hostname := (&url.URL{Host: host}).Hostname()
	return hostname == "localhost" || net.ParseIP(hostname).IsLoopback()
}
