package client

import (
	"crypto/tls"
	"net/http"
)

// NewTransport returns a transport for Config.Transport with the given TLS configuration, which may be nil.
//
// It uses only HTTP/1.1. HTTP/2 cannot upgrade a connection for a shell, and would send new requests over the
// connection of a node that has stopped responding.
func NewTransport(config *tls.Config) *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.TLSClientConfig, t.TLSNextProto, t.Protocols = config.Clone(), nil, new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	return t
}
