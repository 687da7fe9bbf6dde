package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/node/https"
)

// The cluster's CA signs the certificates of nodes and those of the HTTPS API. Only the former identify a node.
func TestAPICertificateIsNotANodeCertificate(t *testing.T) {
	id, err := newClusterIdentity()
	if err != nil {
		t.Fatal(err)
	}
	creds, err := newCredentials(id)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{id.NodeID, id.ClusterID, nodeURI(id.ClusterID, id.NodeID).String()}
	api, err := https.Issue(id.CACert, id.CAKey, names, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for check, verify := range map[string]func(tls.ConnectionState) error{
		"any member": creds.verify(""), "this member": creds.verify(id.NodeID), "join": (&joiner{token: id.token()}).verify,
	} {
		if err := verify(presenting(t, creds.cert)); err != nil {
			t.Errorf("%s: the node's certificate is rejected: %v", check, err)
		}
		if verify(presenting(t, *api)) == nil {
			t.Errorf("%s: the API certificate is accepted", check)
		}
	}
}

func presenting(t *testing.T, cert tls.Certificate) (state tls.ConnectionState) {
	for _, der := range cert.Certificate {
		parsed, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		state.PeerCertificates = append(state.PeerCertificates, parsed)
	}
	return state
}
