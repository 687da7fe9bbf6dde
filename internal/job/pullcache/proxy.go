// Package pullcache is the HTTP proxy of a job's private engine. It keeps the blobs that the engine pulls in a directory
// of the node, and applies the node's mirrors, its pull policy and the repository's stored logins. The job controls
// every request.
//
// Invariants: a blob is served from the cache only after the servers that it came from have offered it, in the same
// repository, to this request. A stored login is used only for reads, and neither it nor a token reaches the job.
//
// Start reading at Proxy.route.
package pullcache

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/http/httpproxy"

	"github.com/codepr/narwhal/internal/job/registry"
)

// Config is the node's description of a job's pulls. It has credentials, so it must not pass through the job.
type Config struct {
	// Dir is the cache's directory. If it is empty or unusable, nothing is cached.
	Dir string `json:"dir,omitempty"`
	// The proxy trusts no roots but those in Access.
	registry.Access
	// Upstream holds the job's proxy variables.
	Upstream httpproxy.Config `json:"upstream"`
}

// Proxy is an http.Handler for the requests of an HTTP proxy, including CONNECT. Its server must speak HTTP/1.1.
//
// The engine needs no list of insecure registries. It can use TLS for all, and the proxy uses plain HTTP where that is
// allowed.
type Proxy struct {
	cfg       Config
	authority *authority
	store     store

	remote   *registry.Client // for registries outside the job
	services *registry.Client // for those of the job
	others   *http.Transport  // for requests that pass through

	plain       sync.Map // for an insecure host that has responded: whether it lacks TLS
	unreachable sync.Map // for a mirror: the time when it last failed to respond
}

var _ http.Handler = (*Proxy)(nil)

// New returns a proxy with a new certificate authority.
func New(cfg Config) (*Proxy, error) {
	authority, err := newAuthority()
	if err != nil {
		return nil, fmt.Errorf("create the certificate authority of the pull cache: %w", err)
	}
	p := &Proxy{cfg: cfg, authority: authority, store: store{cfg.Dir}}

	// A stored login must not reach a service of the job, even if a registry names that as its token server.
	p.remote = registry.NewClient(cfg.Roots, cfg.Upstream, func(host string) bool {
		return slices.Contains(cfg.Insecure, host) && !cfg.OfJob(host)
	})
	p.services = registry.NewClient(nil, httpproxy.Config{}, p.mayLackTLS)
	p.services.Transport.TLSClientConfig = p.remote.Transport.TLSClientConfig.Clone()

	proxyFor := cfg.Upstream.ProxyFunc()
	p.others = p.remote.Transport.Clone()
	p.others.Proxy = func(r *http.Request) (*url.URL, error) {
		if cfg.OfJob(r.URL.Host) || r.URL.Scheme == "http" && p.mayLackTLS(r.URL.Host) {
			return nil, nil
		}
		return proxyFor(r.URL)
	}
	return p, nil
}

// Authority returns the PEM certificate that the engine must trust. Its key exists only in memory.
func (p *Proxy) Authority() []byte { return p.authority.pem() }

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodConnect:
		p.serveTunnel(w, r)
	case r.URL.Scheme == "http" && r.URL.Host != "":
		p.route(w, withTarget(r, "http", strings.TrimSuffix(r.URL.Host, ":80")))
	default:
		http.Error(w, "this is the HTTP proxy of the job's Docker engine; send CONNECT or an http URL", http.StatusBadRequest)
	}
}

// withTarget returns a copy of r whose URL and Host header name the same server.
func withTarget(r *http.Request, scheme, host string) *http.Request {
	r = r.Clone(r.Context())
	r.URL.Scheme = scheme
	r.URL.Host = host
	r.URL.User = nil
	r.Host = host
	return r
}

// route handles a request whose URL has a scheme and a host.
func (p *Proxy) route(w http.ResponseWriter, r *http.Request) {
	own := takeToken(r)
	read, isRead := parseRead(r)
	isPing := r.URL.Path == "/v2/" && r.Header.Get("Authorization") == "" && own == nil

	switch {
	case isPing && p.changesPulls(r.URL.Host):
		challenge(w, r)
	case r.URL.Path == tokenPath:
		p.serveToken(w, r)
	case isRead && (own.isForPull() || !read.checksPush(r)):
		p.pull(w, r, read, own)
	default:
		p.forward(w, r)
	}
}

// changesPulls reports whether a pull from host differs from one without the proxy, apart from the cache.
func (p *Proxy) changesPulls(host string) bool {
	_, hasLogin := p.storedLogin(host)
	return hasLogin || len(p.cfg.MirrorsOf(host)) > 0 || !p.cfg.MayPull(host)
}

func (p *Proxy) storedLogin(host string) (registry.Login, bool) {
	if p.cfg.OfJob(host) {
		return registry.Login{}, false
	}

	login, ok := p.cfg.Logins[registry.NameOf(host)]
	if !ok {
		login, ok = p.cfg.Logins[host+":443"]
	}
	return login, ok
}

func (p *Proxy) mayLackTLS(host string) bool {
	return p.cfg.OfJob(host) || slices.Contains(p.cfg.Insecure, host)
}

func (p *Proxy) clientFor(host string) *registry.Client {
	if p.cfg.OfJob(host) {
		return p.services
	}
	return p.remote
}
