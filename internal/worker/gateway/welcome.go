package gateway

// This file keeps a worker's certificate and its list of nodes up to date.

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

const (
	// renewAfter is the age at which the leader replaces a worker's certificate.
	renewAfter = tunnel.CertLifetime / 3
	// maxNodeURLs exceeds the number of voters. It is small, because a worker behind NAT may reach none of the URLs.
	maxNodeURLs = 8
)

// NodeURLs returns the URLs that a worker tries if those of --join fail: the voters', and then some other nodes'. It
// includes nodes that are down, because an operator can restore or recover the cluster there.
func NodeURLs(members []cluster.Member) (urls []string) {
	for _, group := range []struct{ inLog, alive bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		for _, m := range members {
			inGroup := m.InLog == group.inLog && (m.State == cluster.Alive) == group.alive
			if !inGroup || m.State == cluster.Left || m.Offer.APIAddr == "" || len(urls) == maxNodeURLs {
				continue
			}

			url := "http://" + m.Offer.APIAddr
			if m.Offer.TLS {
				url = "https://" + m.Offer.APIAddr
			}
			if !slices.Contains(urls, url) {
				urls = append(urls, url)
			}
		}
	}
	return urls
}

func (g *Gateway) setURLs(urls []string) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if !slices.Equal(urls, g.urls) {
		g.urls = urls
		close(g.urlsChanged)
		g.urlsChanged = make(chan struct{})
	}
}

// watchURLs returns the current NodeURLs, and a channel that is closed when they change.
func (g *Gateway) watchURLs() ([]string, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.urls, g.urlsChanged
}

// welcome issues a certificate.
func (g *Gateway) welcome(caller tunnel.Caller, token *fsm.WorkerToken) (w tunnel.Welcome, err error) {
	key := g.currentKey()
	w = tunnel.Welcome{
		Pin: key.Pin(), Cluster: g.Cluster.Identity().ClusterID, URL: g.URL,
		Name: token.Registration(fsm.Node{ID: caller.ID()}).Name, Allow: token.Allow,
	}

	w.Nodes, _ = g.watchURLs()
	w.Cert, err = key.Issue(caller, time.Now())
	return w, err
}

// renew sends a welcome if the certificate is getting old, a rotated key has signed it, or the nodes have changed.
func (s *stream) renew(w permit.Worker) error {
	s.renewing.Lock()
	defer s.renewing.Unlock()

	urls, _ := s.g.watchURLs()
	sameNodes := slices.Equal(slices.Sorted(slices.Values(urls)), slices.Sorted(slices.Values(s.urls)))
	isOld := time.Until(s.caller.Expires) <= tunnel.CertLifetime-renewAfter
	if sameNodes && !isOld && s.caller.Issuer == s.g.currentKey().Pin() {
		return nil
	}

	welcome, err := s.g.welcome(s.caller, w.Token)
	if err != nil {
		return err
	}

	s.urls = welcome.Nodes
	s.caller.Issuer = welcome.Pin
	// Like the certificate, it has no monotonic time, so that a jump of the clock causes a renewal.
	s.caller.Expires = time.Now().Add(tunnel.CertLifetime).Round(0)
	return s.wire.Send(&tunnel.Down{Welcome: &welcome})
}

// announceNodes tells the worker of each new or removed node at once, until ctx is done. By its next heartbeat, all nodes
// that it knows may have left.
func (s *stream) announceNodes(ctx context.Context) {
	for ctx.Err() == nil {
		_, changed := s.g.watchURLs()
		w, err := permit.Check(s.g.State(), s.id, s.tokenID)
		if err == nil && s.process.Load() != nil && s.renew(w) != nil {
			s.wire.Close() // Recv reports the end of the stream
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
