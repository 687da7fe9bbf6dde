package node

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/doctor"
	"github.com/codepr/narwhal/internal/node/acme"
	"github.com/codepr/narwhal/internal/node/https"
	"github.com/codepr/narwhal/internal/peer"
)

// apiURL returns the advertised URL of this node's API port.
func (n *node) apiURL() string { return n.cfg.API.TLS.Scheme() + "://" + n.apiAddr }

// defaultPublicURL returns the URL that users open if the operator has not set one.
func (n *node) defaultPublicURL() string {
	if names := n.cfg.API.ACME.Names; len(names) > 0 {
		_, port, _ := net.SplitHostPort(n.apiAddr)
		return "https://" + net.JoinHostPort(names[0], port)
	}
	return n.apiURL()
}

// localAddr returns the host and port of the API for clients on this host.
func (n *node) localAddr() string {
	addr := *n.boundAddr
	if addr.IP.IsUnspecified() {
		addr.IP = net.IPv4(127, 0, 0, 1)
	}
	return addr.String()
}

// listenPlain opens the port of --http-listen. It returns nil if there is none.
func listenPlain(ctx context.Context, cfg https.Config) (net.Listener, error) {
	if cfg.HTTPListen == "" {
		return nil, nil
	}
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", cfg.HTTPListen)
	if err != nil {
		return nil, fmt.Errorf("--http-listen: %w", err)
	}
	return ln, nil
}

// openHTTPS creates n.https and n.acme if they are configured.
func (n *node) openHTTPS() (err error) {
	c := n.cfg.API
	if !c.TLS.Enabled {
		return nil
	}
	deps := https.Deps{Hosts: n.hostNames(), Log: n.log.With("part", "https"), CA: func() (cert, key []byte) {
		id := n.cluster.Identity()
		return id.CACert, id.CAKey
	}}
	if !n.urlDetected {
		deps.URL = c.URL
	}
	if len(c.ACME.Names) > 0 {
		n.acme, err = acme.New(c.ACME, acme.Deps{
			Peers: n.peers, Sealer: n.secrets, CacheDir: filepath.Join(n.cfg.DataDir, "acme"),
			Addr: n.boundAddr, Log: n.log.With("part", "acme"),
		})
		if err != nil {
			return err
		}
		deps.ACME = n.acme
	}
	n.https, err = https.New(c.TLS, deps)
	return err
}

// hostNames returns the names and addresses by which clients may reach this node.
func (n *node) hostNames() []string {
	hostname, _ := os.Hostname() // an empty name is ignored
	names := []string{(&url.URL{Host: n.apiAddr}).Hostname(), n.boundAddr.IP.String(), hostname, n.cfg.Name}
	if u, err := url.Parse(n.cfg.API.URL); err == nil {
		names = append(names, u.Hostname())
	}
	return names
}

// serveAPI serves the API port and the nodes' HTTP connections until ctx is done.
func (n *node) serveAPI(ctx context.Context, public, plain net.Listener) error {
	serve := func(ctx context.Context, public net.Listener) error {
		return n.api.Run(ctx, public, n.cluster.Listener(peer.ALPN))
	}
	if n.https == nil {
		return serve(ctx, n.guard.listener(public))
	}
	if plain != nil {
		plain = n.guard.listener(plain)
	}
	return n.https.Run(ctx, n.guard.listener(public), plain, n.api.Handler(), serve)
}

// acmeLeader returns the handler that serves the ACME storage while this node is the leader.
func (n *node) acmeLeader() acme.Leader {
	return acme.Leader{Propose: n.proposer.Propose, State: func(ctx context.Context) (*fsm.State, error) {
		err := n.cluster.VerifyLeader(ctx)
		return n.replica.State(), err
	}}
}

// certificates returns the HTTPS certificates for the health checks. The one from the cluster's CA needs no check.
func (n *node) certificates() (all []doctor.Certificate) {
	if n.cfg.API.TLS.CertFile != "" {
		leaf, err := n.https.FileCertificate()
		all = append(all, doctor.Certificate{Name: n.cfg.API.TLS.CertFile, Leaf: leaf, Err: err})
	}
	if n.acme != nil {
		for _, s := range n.acme.Status() {
			all = append(all, doctor.Certificate{Name: s.Name, Leaf: s.Leaf, Err: s.Err, ACME: true})
		}
	}
	return all
}
