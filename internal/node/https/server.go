// Package https terminates TLS on a node's API port. The certificate comes from files, from an ACME server or from the
// cluster's CA. The last kind always exists: it is the fallback, and clients on the node's host request it by name.
//
// Invariants: over plain HTTP, the port serves only health checks, ACME challenges, redirects and errors. A certificate
// that this package issues cannot authenticate as a node.
//
// Start reading at [Server.Run].
package https

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// alpnChallenge is the TLS protocol name of ACME's TLS-ALPN-01 challenge (RFC 8737).
const alpnChallenge = "acme-tls/1"

// ACME provides certificates from an ACME server. Package acme implements it.
type ACME interface {
	// Certificate returns the certificate or the challenge response for a handshake. It returns nil and no error if it
	// has no certificate for the server name.
	Certificate(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// ServeChallenge responds to r if it is a pending HTTP-01 challenge, and reports whether it did.
	ServeChallenge(http.ResponseWriter, *http.Request) bool
}

// Deps connects a Server to its node.
type Deps struct {
	// CA returns the certificate and the private key of the cluster's current CA, in DER format.
	CA func() (cert, key []byte)
	// Hosts are the node's own names and addresses, for the certificate from the cluster's CA.
	Hosts []string
	// URL is the target of redirects from plain HTTP. If it is empty, they go to the host of the request.
	URL  string
	ACME ACME // may be nil
	Log  *slog.Logger
}

// Server terminates TLS for one node.
type Server struct {
	deps   Deps
	issuer *issuer
	files  *fileCertificate // nil without Config.CertFile
}

// New loads or issues the first certificate. It starts no goroutines.
func New(cfg Config, deps Deps) (*Server, error) {
	s := &Server{deps: deps, issuer: &issuer{ca: deps.CA, names: slices.Concat(cfg.Names, deps.Hosts), now: time.Now}}
	if _, err := s.issuer.certificate(); err != nil {
		return nil, err
	}
	if cfg.CertFile != "" {
		s.files = &fileCertificate{certFile: cfg.CertFile, keyFile: cfg.KeyFile}
		if _, err := s.files.load(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Run serves until ctx is done. It passes the TLS connections of port to serve, and handles the others itself, as well
// as all connections of plainPort, which may be nil. Health checks over plain HTTP go to api.
func (s *Server) Run(
	ctx context.Context, port, plainPort net.Listener, api http.Handler,
	serve func(context.Context, net.Listener) error,
) error {
	group, ctx := errgroup.WithContext(ctx)
	split := newSplitter(port)
	group.Go(func() error { return split.run(ctx) })
	group.Go(func() error { return serve(ctx, tls.NewListener(split.secure, s.tlsConfig())) })

	plain := &plainHandler{api: api, acme: s.deps.ACME, url: s.deps.URL}
	group.Go(func() error { return servePlain(ctx, split.plain, plain, s.deps.Log) })
	if plainPort != nil {
		other := *plain
		_, other.tlsPort, _ = net.SplitHostPort(port.Addr().String())
		group.Go(func() error { return servePlain(ctx, plainPort, &other, s.deps.Log) })
	}
	if s.files != nil {
		group.Go(func() error { return s.files.watch(ctx, s.deps.Log) })
	}
	return group.Wait()
}

func (s *Server) tlsConfig() *tls.Config {
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, GetCertificate: s.certificate,
		// HTTP/2 lifts the browsers' limit of six connections, which the live streams of a few tabs would reach.
		NextProtos: []string{"h2", "http/1.1"},
	}
	if s.deps.ACME != nil {
		config.NextProtos = append(config.NextProtos, alpnChallenge)
	}
	return config
}

func (s *Server) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	switch {
	case hello.ServerName == tlstrust.NodeName:
	case s.files != nil:
		return s.files.current.Load(), nil
	case s.deps.ACME != nil:
		if cert, err := s.deps.ACME.Certificate(hello); cert != nil || err != nil {
			return cert, err
		}
	}
	return s.issuer.certificate()
}

// FileCertificate returns the certificate that the server presents from Config.CertFile, or nil if there is no such
// file. The error, if any, says why the files' current content is not in use.
func (s *Server) FileCertificate() (*x509.Certificate, error) {
	if s.files == nil {
		return nil, nil
	}
	_, err := LoadKeyPair(s.files.certFile, s.files.keyFile)
	return s.files.current.Load().Leaf, err
}

// plainTimeout limits each request over plain HTTP. It leaves time to look up an ACME challenge on the leader.
const plainTimeout = 30 * time.Second

func servePlain(ctx context.Context, ln net.Listener, handler http.Handler, log *slog.Logger) error {
	srv := &http.Server{
		Handler: handler, ReadTimeout: plainTimeout, WriteTimeout: plainTimeout, MaxHeaderBytes: 64 << 10,
		ErrorLog:    slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve plain HTTP on %s: %w", ln.Addr(), err)
	}
	return nil
}
