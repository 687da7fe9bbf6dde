package registry

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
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

// ProxyOf returns the settings in the usual proxy variables.
func ProxyOf(getenv func(string) string) httpproxy.Config {
	either := func(name string) string { return cmp.Or(getenv(name), getenv(strings.ToLower(name))) }
	return httpproxy.Config{HTTPProxy: either("HTTP_PROXY"), HTTPSProxy: either("HTTPS_PROXY"), NoProxy: either("NO_PROXY")}
}

// Client sends requests to registries. It is safe for concurrent use.
type Client struct {
	// Transport may be changed before the first request.
	Transport *http.Transport

	isInsecure func(host string) bool
	aliases    sync.Map // the origin for each host name that alias has returned

	mu      sync.Mutex
	readers map[reader]*http.Client // authenticated for pulling
}

type reader struct {
	repository name.Repository
	login      Login
}

// NewClient returns a client that trusts only the PEM certificates in roots, and uses plain HTTP only for the hosts that
// isInsecure accepts. It uses the job's proxy only for HTTPS, because that proxy would see the credentials in a plain
// request.
func NewClient(roots []byte, proxy httpproxy.Config, isInsecure func(host string) bool) *Client {
	proxy.HTTPProxy = ""
	proxyFor := proxy.ProxyFunc()

	base := tlstrust.NewPinnedTransport(roots)
	base.Proxy = func(r *http.Request) (*url.URL, error) { return proxyFor(r.URL) }
	base.TLSHandshakeTimeout = connectTimeout
	base.ResponseHeaderTimeout = responseTimeout
	base.DisableCompression = true
	base.ForceAttemptHTTP2 = false

	return &Client{Transport: base, isInsecure: isInsecure, readers: make(map[reader]*http.Client)}
}

// Close closes the idle connections.
func (c *Client) Close() { c.Transport.CloseIdleConnections() }

// RoundTrip rejects plain HTTP unless it is allowed for the host; the library would use it for any private address.
func (c *Client) RoundTrip(req *http.Request) (*http.Response, error) {
	req = c.resolveAlias(req)
	if req.URL.Scheme != "https" && !isRedirectedDownload(req) && !c.isInsecure(req.URL.Host) {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, errPlainHTTP
	}

	resp, err := c.Transport.RoundTrip(recordPeer(req))
	if err != nil {
		return nil, err
	}

	c.addAliases(resp)
	return resp, nil
}

// isRedirectedDownload reports whether req follows the redirect for a blob, without credentials. Such a request may go
// anywhere, because the blob's digest is checked.
func isRedirectedDownload(req *http.Request) bool {
	return req.Response != nil && req.Method == http.MethodGet && req.Header.Get("Authorization") == "" &&
		strings.Contains(req.Response.Request.URL.Path, "/blobs/")
}

// Registry returns the library's name for the registry at host.
func (c *Client) Registry(host string) (name.Registry, error) {
	if c.isInsecure(host) {
		return name.NewRegistry(host, name.Insecure)
	}
	return name.NewRegistry(host)
}

// Repository returns the library's name for a repository of the registry at host.
func (c *Client) Repository(host, path string) (name.Repository, error) {
	registry, err := c.Registry(host)
	return registry.Repo(path), err
}

// URL returns the address of a path below a repository. The path may have a query.
func URL(repository name.Repository, path string) string {
	u := url.URL{Scheme: repository.Scheme(), Host: repository.RegistryStr()}
	u.Path, u.RawQuery, _ = strings.Cut("/v2/"+repository.RepositoryStr()+"/"+path, "?")
	return u.String()
}

// Authenticate returns a client that is authenticated for an action in a repository.
func (c *Client) Authenticate(ctx context.Context, repository name.Repository, login Login, action string) (*http.Client, error) {
	scopes := []string{repository.Scope(action)}
	authenticated, err := transport.NewWithContext(ctx, repository.Registry, login.Authenticator(), c, scopes)
	return &http.Client{Transport: authenticated}, err
}

// Get sends a GET or HEAD request for a path below a repository, and follows redirects. A status other than 200 or 206
// is an error.
func (c *Client) Get(
	ctx context.Context, method string, repository name.Repository, login Login, path string, header http.Header,
) (*http.Response, error) {
	client, err := c.reader(ctx, reader{repository, login})
	if err != nil {
		return nil, err
	}

	req, err := http.NewRequestWithContext(ctx, method, URL(repository, path), nil)
	if err != nil {
		return nil, err
	}
	req.Header = header.Clone() // the library adds the credentials to it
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

func (c *Client) reader(ctx context.Context, key reader) (*http.Client, error) {
	c.mu.Lock()
	client := c.readers[key]
	c.mu.Unlock()
	if client != nil {
		return client, nil
	}

	// Without the lock, a registry that does not respond delays no other.
	client, err := c.Authenticate(ctx, key.repository, key.login, transport.PullScope)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.readers[key] = client
	return client, nil
}
