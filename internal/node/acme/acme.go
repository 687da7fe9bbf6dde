// Package acme obtains and renews HTTPS certificates from an ACME server, with certmagic. The account, the certificates,
// the pending challenges and the locks are in the replicated state. One node therefore orders a certificate, and any
// node can answer its challenge and present it.
//
// Invariant: values are sealed before they enter the state, and the package contacts only the configured directory.
// For Let's Encrypt, that includes its staging directory, where certmagic first retries a failed order.
//
// Start reading at [Manager.Run]. storage.go is the nodes' side of the shared storage, and leader.go the leader's.
package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/peer"
)

// LetsEncrypt is the directory URL of Let's Encrypt.
const LetsEncrypt = certmagic.LetsEncryptProductionCA

// retryInterval is the wait after a storage error. certmagic retries failed orders itself, with longer waits.
const retryInterval = 10 * time.Second

// Config configures a Manager. The zero value disables ACME.
type Config struct {
	Names     []string       // lowercase; each gets its own certificate
	Directory string         // URL of the ACME directory; required
	Email     string         // the account's contact; may be empty
	Roots     *x509.CertPool // verifies the ACME server; nil for the system's CAs

	// RenewCheckInterval replaces certmagic's 10 minutes. It is for tests only.
	RenewCheckInterval time.Duration
}

// Validate returns an error that names the flag to correct.
func (c *Config) Validate() error {
	if u, err := url.Parse(c.Directory); err != nil || u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("--acme-directory %q: want an https URL such as %s", c.Directory, LetsEncrypt)
	}
	if len(c.Names) == 0 {
		return errors.New("--tls acme needs a host name; set --url or --tls-name")
	}
	for _, name := range c.Names {
		switch {
		case strings.Contains(name, "*") || net.ParseIP(name) != nil:
			return fmt.Errorf("--tls acme cannot get a certificate for %s; use a host name without a wildcard, "+
				"or --tls-cert", name)
		case c.Directory == LetsEncrypt && (!certmagic.SubjectQualifiesForPublicCert(name) || !strings.Contains(name, ".")):
			return fmt.Errorf("--tls acme: %s is not a public host name; use --tls auto, or set --acme-directory", name)
		}
	}
	return nil
}

// Deps connects a Manager to its node.
type Deps struct {
	Peers  *peer.Client
	Sealer Sealer
	// CacheDir keeps a copy of the certificates, so that the node can present them when it starts without a leader.
	CacheDir string
	// Addr is the node's open API port, which passes challenges to the Manager.
	Addr *net.TCPAddr
	Log  *slog.Logger
}

// Manager keeps one node's certificates up to date.
type Manager struct {
	cfg    Config
	deps   Deps
	active atomic.Pointer[session] // nil unless Run is running

	failures sync.Map // the last error of each name whose last order failed
}

// session holds certmagic's objects, which start a goroutine when they are created.
type session struct {
	cache  *certmagic.Cache
	config *certmagic.Config
	issuer *certmagic.ACMEIssuer
}

// New returns a Manager. It starts no goroutines.
func New(cfg Config, deps Deps) (*Manager, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Manager{cfg: cfg, deps: deps}, nil
}

// Run obtains the certificates and renews them until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	store := newStorage(ctx, m.deps)
	defer store.close()
	s := m.newSession(store)
	defer s.cache.Stop()
	m.active.Store(s)
	defer m.active.Store(nil)

	var names sync.WaitGroup
	defer names.Wait()
	for _, name := range m.cfg.Names {
		names.Go(func() {
			for err := s.load(ctx, name); err != nil && ctx.Err() == nil; err = s.load(ctx, name) {
				m.failures.Store(name, err)
				m.deps.Log.Warn("cannot get an ACME certificate; retrying", "name", name, "error", err)
				backoff.Sleep(ctx, retryInterval)
			}
			m.failures.Delete(name)
		})
	}
	<-ctx.Done()
	return nil
}

func (m *Manager) newSession(store certmagic.Storage) *session {
	s, log := &session{}, newZapLogger(m.deps.Log)
	s.cache = certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert:   func(certmagic.Certificate) (*certmagic.Config, error) { return s.config, nil },
		RenewCheckInterval: m.cfg.RenewCheckInterval, Logger: log,
	})
	s.config = certmagic.New(s.cache, certmagic.Config{
		Storage: store, LocalCache: &certmagic.FileStorage{Path: m.deps.CacheDir}, DisableStorageCheck: true,
		OCSP: certmagic.OCSPConfig{DisableStapling: true}, OnEvent: m.recordEvent, Logger: log,
		Issuers: []certmagic.Issuer{}, // nil would select Let's Encrypt
	})
	// certmagic opens ports 80 and 443 for challenges, unless the addresses that it is given are already in use.
	host := ""
	if !m.deps.Addr.IP.IsUnspecified() {
		host = m.deps.Addr.IP.String()
	}
	s.issuer = certmagic.NewACMEIssuer(s.config, certmagic.ACMEIssuer{
		CA: m.cfg.Directory, Email: m.cfg.Email, Agreed: true, TrustedRoots: m.cfg.Roots, Logger: log,
		ListenHost: host, AltHTTPPort: m.deps.Addr.Port, AltTLSALPNPort: m.deps.Addr.Port,
	})
	s.config.Issuers = []certmagic.Issuer{s.issuer}
	return s
}

// load puts the certificate of name into the cache, which renews it from then on. It orders the certificate if no node
// has done so. The "Async" methods block; they differ from the others in that they retry and never prompt.
func (s *session) load(ctx context.Context, name string) error {
	cert, err := s.config.CacheManagedCertificate(ctx, name)
	switch {
	case err == nil:
		// The certificate may be only in CacheDir, for example after a restore, and certmagic could then never renew it.
		// ObtainCertAsync does nothing if the shared storage has it.
		if err := s.config.ObtainCertAsync(ctx, name); err != nil || !cert.NeedsRenewal(s.config) {
			return err
		}
		return s.cache.RenewManagedCertificates(ctx)
	case errors.Is(err, fs.ErrNotExist):
		err = s.config.ObtainCertAsync(ctx, name)
	case !errors.Is(err, errStorage): // a node may have failed after it stored the key of a renewal
		err = s.config.RenewCertAsync(ctx, name, false)
	}
	if err == nil {
		_, err = s.config.CacheManagedCertificate(ctx, name)
	}
	return err
}

func (m *Manager) recordEvent(_ context.Context, event string, data map[string]any) error {
	name, _ := data["identifier"].(string)
	switch event {
	case "cert_failed":
		m.failures.Store(name, data["error"])
	case "cert_obtained":
		m.failures.Delete(name)
		m.deps.Log.Info("obtained an ACME certificate", "name", name)
	}
	return nil
}

// sessionFor returns the running session if name is one of the configured names, and nil otherwise. Requests for other
// names must not cause calls to the leader.
func (m *Manager) sessionFor(name string) *session {
	if !slices.Contains(m.cfg.Names, strings.ToLower(name)) {
		return nil
	}
	return m.active.Load()
}

// Certificate implements https.ACME.
func (m *Manager) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	s := m.sessionFor(hello.ServerName)
	challenge := slices.Equal(hello.SupportedProtos, []string{"acme-tls/1"})
	if s == nil || !challenge && len(s.cache.AllMatchingCertificates(strings.ToLower(hello.ServerName))) == 0 {
		return nil, nil
	}
	return s.config.GetCertificateWithContext(hello.Context(), hello)
}

// ServeChallenge implements https.ACME.
func (m *Manager) ServeChallenge(w http.ResponseWriter, r *http.Request) bool {
	s := m.sessionFor((&url.URL{Host: r.Host}).Hostname())
	return s != nil && s.issuer.HandleHTTPChallenge(w, r)
}

// Status describes the certificate of one name.
type Status struct {
	Name string
	Leaf *x509.Certificate // nil if the node has no certificate yet
	Err  error             // the last failure on this node, if any
}

// Status returns the status of each name.
func (m *Manager) Status() []Status {
	var all []Status
	for _, name := range m.cfg.Names {
		status := Status{Name: name}
		failure, _ := m.failures.Load(name)
		status.Err, _ = failure.(error)
		if s := m.active.Load(); s != nil {
			for _, cert := range s.cache.AllMatchingCertificates(name) {
				if status.Leaf == nil || cert.Leaf.NotAfter.After(status.Leaf.NotAfter) {
					status.Leaf = cert.Leaf
				}
			}
		}
		all = append(all, status)
	}
	return all
}
