package apitest

import (
	"net/url"
	"testing"
)

// Deprecated: Use [Response].
//
//go:fix inline
type Answer = Response

// Deprecated: Use [Node.CallWithoutToken].
//
//go:fix inline
func (n *Node) Bare(method string, path string, body string, headers ...string) *Response {
	return n.CallWithoutToken(method, path, body, headers...)
}

// Deprecated: Use [Response.Decode].
//
//go:fix inline
func (r *Response) Into(v any) { r.Decode(v) }

// Deprecated: Use [Node.SignIn].
//
//go:fix inline
func (n *Node) Browser() string { return n.SignIn() }

// Deprecated: Use [Node.PostForm].
//
//go:fix inline
func (n *Node) Post(cookie string, path string, form url.Values, headers ...string) *Response {
	return n.PostForm(cookie, path, form, headers...)
}

// Deprecated: Use [Events.ReadAll].
//
//go:fix inline
func (s *Events) Tale() []string { return s.ReadAll() }

// Deprecated: Use [Event.Summary].
//
//go:fix inline
func (e Event) Short(t *testing.T) string { return e.Summary(t) }

// Deprecated: Use [Events.WaitPing].
//
//go:fix inline
func (s *Events) Ping() { s.WaitPing() }

// Deprecated: Use [Node.StopReplicating].
//
//go:fix inline
func (n *Node) Unfollow() { n.StopReplicating() }

// Deprecated: Use [Node.Disconnect].
//
//go:fix inline
func (n *Node) Cut() { n.Disconnect() }
