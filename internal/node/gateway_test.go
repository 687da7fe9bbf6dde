package node_test

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// rawWorker sends any request through a tunnel, as a compromised worker could.
type rawWorker struct {
	t    *testing.T
	via  *testnode.Node
	pin  string
	key  ed25519.PrivateKey
	cert []byte
}

func (w *rawWorker) Node(fsm.NodeID) http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		addr := strings.TrimPrefix(w.via.API, "http://")
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err == nil {
			conn, err = tunnel.Upgrade(ctx, conn, fsm.NodeID(addr), tunnel.ConnectPath)
		}
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, tunnel.ClientTLS(w.pin, w.key, w.cert)), nil
	}}
}

// want sends a request, and checks the status of its response.
func (w *rawWorker) want(status int, to fsm.NodeID, route, body string) {
	w.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(testnode.Context(w.t), method, "http://"+string(to)+path, strings.NewReader(body))
	must(w.t, err)
	req.Header.Set("X-Narwhal-Worker", `{"token":"forged"}`)
	resp, err := w.Node(to).RoundTrip(req)
	must(w.t, err)
	text, err := io.ReadAll(resp.Body)
	must(w.t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != status {
		w.t.Errorf("%s on %s through %s: got %d %s, want %d", route, to, w.via.Config.Name, resp.StatusCode, text, status)
	}
}

// A worker without a job has no rights. It reaches none of the routes between nodes, whichever node it enters at.
func TestGatewayConfinesAnIdleWorker(t *testing.T) {
	t.Parallel()
	cluster, ctx := testnode.Start(t, 2, nil), testnode.Context(t)
	c := cluster.Client(t)
	b := runBuild(t, c, smallJobs+"jobs: {build: {steps: [{command: echo hello}]}}\n")
	created, err := c.CreateWorkerToken(ctx, api.NewWorkerToken{Name: "office", Trust: []fsm.TrustLevel{fsm.TrustRepository}}, client.NewKey())
	must(t, err)
	token, err := tunnel.ParseToken(created.Secret)
	must(t, err)
	w := &rawWorker{t: t, pin: token.Pin, via: cluster.Nodes[1]}
	_, w.key, err = ed25519.GenerateKey(nil)
	must(t, err)
	w.cert, err = tunnel.SelfSigned(w.key)
	must(t, err)

	w.want(http.StatusServiceUnavailable, tunnel.Leader, "POST /worker/v1/leave", "")
	w.want(http.StatusForbidden, tunnel.Leader, "POST /worker/v1/join", `{"secret":"Z3Vlc3M="}`)
	welcome, err := tunnel.JoinCall.On(ctx, w, tunnel.Leader, tunnel.JoinRequest{Secret: token.Secret})
	must(t, err)
	w.cert = welcome.Cert

	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("file")))
	denied := map[string]string{
		"POST /node/v1/caches":                                    `{"save":{"entry":{"repo":"acme/api","scope":"refs/heads/main","key":"k"}}}`,
		"POST /node/v1/caches/list":                               `{"repo":"acme/api","scopes":["refs/heads/main"]}`,
		"POST /node/v1/results":                                   `{"repo":"acme/api","name":"build"}`,
		"POST /node/v1/credentials":                               fmt.Sprintf(`{"ref":{"job":%q,"n":1}}`, findJob(t, b, "build").ID),
		"POST /node/v1/actions-api":                               fmt.Sprintf(`{"ref":{"job":%q,"n":1}}`, findJob(t, b, "build").ID),
		"POST /worker/v1/logs":                                    fmt.Sprintf(`{"ref":{"job":%q,"n":1},"data":"eA=="}`, findJob(t, b, "build").ID),
		"POST /worker/v1/lfs-login":                               `"https://git.example.com/acme/api"`,
		"GET /worker/v1/git?url=https://git.example.com/acme/api": "",
		"GET /worker/v1/files/archive/" + digest:                  "",
		"PUT /worker/v1/files/archive/" + digest:                  "file",
	}
	for _, w.via = range cluster.Nodes {
		for route, body := range denied {
			w.want(http.StatusForbidden, tunnel.Leader, route, body)
		}
		for route := range strings.SplitSeq(releasedPeerRoutes+"\nPOST /workers/forward/worker/v1/leave", "\n") {
			method, path, _ := strings.Cut(route, " ")
			for _, prefix := range []string{"/node/v1", "/worker/v1/callbacks/../../../../../../node/v1"} {
				if _, own := denied[method+" /node/v1"+path]; !own {
					w.want(http.StatusNotFound, cluster.Nodes[0].ID, method+" "+prefix+path, "{}")
				}
			}
		}
		w.want(http.StatusNotFound, tunnel.AnyNode, "GET /api/v1/status", "")
		w.wantClusterPortClosed()
	}

	w.want(http.StatusNoContent, tunnel.Leader, "POST /worker/v1/leave", "")
	must(t, c.RevokeWorkerToken(ctx, "office"))
	_, err = tunnel.LeaveCall.On(ctx, w, tunnel.Leader, peer.None{})
	if status, ok := errors.AsType[*peer.StatusError](err); !ok || status.Code != tunnel.CodeRevoked {
		t.Errorf("after the revocation: got %v", err)
	}
}

// wantClusterPortClosed checks that the worker's certificate is not that of a node.
func (w *rawWorker) wantClusterPortClosed() {
	w.t.Helper()
	config := tunnel.ClientTLS(w.pin, w.key, w.cert)
	config.VerifyConnection, config.NextProtos = nil, []string{peer.ALPN}
	conn, err := (&tls.Dialer{Config: config}).DialContext(testnode.Context(w.t), "tcp", w.via.Config.Cluster.Listen)
	must(w.t, err) // in TLS 1.3, the server checks the certificate after the client's handshake
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET /healthz HTTP/1.0\r\n\r\n")
	if line, err := bufio.NewReader(conn).ReadString('\n'); err == nil {
		w.t.Errorf("the cluster port responds to a worker with %q", line)
	}
}
