package registry

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

type peerKey struct{}

// recordPeer returns a request that stores the address of its server for peerOf.
func recordPeer(req *http.Request) *http.Request {
	peer := new(atomic.Pointer[string])
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		peer.Store(new(info.Conn.RemoteAddr().String()))
	}}
	return req.WithContext(httptrace.WithClientTrace(context.WithValue(req.Context(), peerKey{}, peer), trace))
}

// Route identifies the servers that gave a Client's response, including those that redirected. A host name is not
// enough, because a job can influence what it resolves to and which authorities are trusted. A server is therefore
// identified by its name and the root of its certificate, or without TLS by its name and its address.
//
// ok is false if a server cannot be identified.
func Route(resp *http.Response) (route string, ok bool) {
	var servers []string
	for ; resp != nil; resp = resp.Request.Response {
		proof, ok := identify(resp)
		if !ok {
			return "", false
		}
		servers = append(servers, resp.Request.URL.Host+" "+proof)
	}
	return strings.Join(servers, "\n"), true
}

func identify(resp *http.Response) (proof string, ok bool) {
	if resp.TLS != nil && len(resp.TLS.VerifiedChains) > 0 {
		chain := resp.TLS.VerifiedChains[0]
		return string(tlstrust.FingerprintOf(chain[len(chain)-1].Raw)), true
	}
	return peerOf(resp)
}

// peerOf returns the address that recordPeer has stored for a response.
func peerOf(resp *http.Response) (address string, ok bool) {
	peer, ok := resp.Request.Context().Value(peerKey{}).(*atomic.Pointer[string])
	if !ok || peer.Load() == nil {
		return "", false
	}
	return *peer.Load(), true
}
