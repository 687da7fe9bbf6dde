package outcomes

// This file connects the real API, web UI and webhook handlers to the cluster of a world.

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/node/activities"
	"github.com/codepr/narwhal/internal/node/connector"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/web"
)

// apiNode serves one world at a time. It outlives them, because creating a server takes longer than running a scenario.
type apiNode struct {
	*inbox.Inbox

	world    *world
	server   *api.Server
	leader   *agent.LeaderHandler
	replays  *agent.Hooks // the only Hooks with an inbox, so that other webhooks need no disk write
	sealer   api.Sealer
	values   map[string]string // of the secrets, by ciphertext
	opener   api.Opener
	root     string // the cluster's built-in token
	requests uint32 // each comes from another address, so that no rate limit applies

	t        *testing.T
	forges   *connector.Connector
	clients  *forge.Pool
	forgeURL string   // of the loopback server for the world's forge and its sign-in provider
	mounts   sync.Map // that server's handlers, by path prefix
}

const publicURL = "http://ci.example"

func checkCommit(c fsm.Commit) error { return agent.CheckCommit(c, []string{"https"}) }

func newAPINode(t *testing.T) *apiNode {
	base, log := apitest.New(t, nil, nodeID).Nodes[nodeID], slog.New(slog.DiscardHandler)
	base.World.AuthNow = func() time.Time { return trustStart } // so that no session needs a refresh
	n := &apiNode{Inbox: base.Inbox, world: &world{cluster: &cluster{state: fsm.New()}}, root: base.Auth.Token(), t: t}
	n.leader = &agent.LeaderHandler{
		State: n.State, Log: log,
		Overtaken: func(agent.Deletion) bool { return false },
		Made: func(key string) (fsm.BuildID, bool) {
			if b, ok := n.State().BuildByKey(key); ok {
				return b.ID, true
			}
			return 0, false
		},
	}
	deps := base.Deps()
	n.sealer, n.opener = deps.Sealer, deps.Opener
	n.startForge()
	deps.Forges = n.forges
	deps.State, deps.Proposer, deps.Sealer, deps.Deliveries, deps.Rooms = n, n, n, n, n
	deps.Refs = func(ctx context.Context, r api.HeadsRequest) (api.RemoteRefs, error) {
		return n.world.files.listRefs(ctx, r)
	}
	deps.ReadCommit = func(ctx context.Context, r api.CommitRequest) api.CommitInfo {
		return n.world.files.readCommit(ctx, r)
	}
	var errs [4]error
	queue := agent.LeaderQueue{Client: n}
	deps.Hooks, errs[0] = agent.NewHooks(n.hookConfig(), queue, agent.Record{}, log)
	n.replays, errs[1] = agent.NewHooks(n.hookConfig(), queue, agent.Record{Inbox: n.Inbox, Again: queue.Again}, log)
	if n.server, errs[2] = api.New(api.Config{URL: publicURL, Check: checkCommit}, deps, log); errs[2] == nil {
		errs[3] = web.New(n.server, log)
	}
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *apiNode) startForge() {
	server, pool := httptest.NewServer(http.HandlerFunc(n.serveForge)), forge.NewPool(n.open)
	n.t.Cleanup(server.Close)
	noAddresses := func(context.Context, string, string) ([]netip.Addr, error) { return nil, nil }
	n.forgeURL, n.forges = server.URL, connector.New(pool, noAddresses)
	n.clients = pool
	n.leader.Proposer = activities.Guard{State: n.State, Client: pool.Client, Log: n, Pushes: n}
}

// mount makes the loopback server pass the requests below a prefix, which is "" or one element, to a handler.
func (n *apiNode) mount(prefix string, h http.Handler) {
	n.mounts.Store(prefix, http.StripPrefix(prefix, h))
}

func (n *apiNode) serveForge(w http.ResponseWriter, r *http.Request) {
	first, _, _ := strings.Cut(r.URL.Path[1:], "/")
	h, ok := n.mounts.Load("/" + first)
	if !ok {
		h, _ = n.mounts.Load("")
	}
	h.(http.Handler).ServeHTTP(w, r)
}

func (n *apiNode) open(sealedFor string, sealed []byte) (string, error) {
	return n.opener.Open("", sealedFor, sealed)
}

func (n *apiNode) hookConfig() agent.Config {
	hosts, secrets := []string{forgeHost}, map[string]string{}
	for _, repo := range trustRepos {
		secrets[repo] = webhookSecret(repo)
	}
	for _, repo := range doctorRepos { // as if the cluster had a shared secret
		secrets[repo] = webhookSecret(otherRepo)
	}
	return agent.Config{
		Secrets: secrets, GitHubHosts: hosts, GitLabHosts: hosts, GiteaHosts: hosts,
		Identify: func(r *http.Request) (string, bool) { return n.server.Pusher(r) },
		Resolve: func(ctx context.Context, claim origin.Claim) (origin.Target, error) {
			return n.server.WebhookTarget(ctx, claim)
		},
		Overrides: func(_ context.Context, repo string) (agent.Overrides, error) {
			forks, _ := settings.For(n.State(), repo).Text(settings.BuildForks)
			approve := forks == fsm.ApproveForks
			return agent.Overrides{Forks: new(approve || forks == "true"), ApproveForks: approve}, nil
		},
	}
}

// State, Watch and Wait implement api.State.
func (n *apiNode) State() *fsm.State                                { return n.world.state }
func (n *apiNode) Watch() (*fsm.State, <-chan struct{})             { return n.State(), nil }
func (n *apiNode) Wait(context.Context, uint64) (*fsm.State, error) { return n.State(), nil }

// Propose implements api.Proposer.
func (n *apiNode) Propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	result := n.world.execute(c)
	if result.Err == nil {
		n.world.writes++
	}
	return result, result.Err
}

// ProposeAll implements api.Proposer.
func (n *apiNode) ProposeAll(ctx context.Context, commands []fsm.Command) (results []fsm.Result, _ error) {
	for _, c := range commands {
		result, _ := n.Propose(ctx, c) // the result has the error
		results = append(results, result)
	}
	return results, nil
}

// Seal implements api.Sealer.
func (n *apiNode) Seal(repo, name, value string) ([]byte, error) {
	sealed, err := n.sealer.Seal(repo, name, value)
	n.values[string(sealed)] = value
	return sealed, err
}

// Replay implements api.Deliveries.
func (n *apiNode) Replay(ctx context.Context, id, again string) (inbox.Delivery, error) {
	return n.replays.Replay(ctx, id, again)
}

// SubmitCommit implements agent.LeaderClient.
func (n *apiNode) SubmitCommit(ctx context.Context, r agent.LeaderRequest) (reply agent.LeaderResponse, err error) {
	response, body := httptest.NewRecorder(), strings.NewReader(encodeJSON(r))
	n.leader.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", body))
	if response.Code != http.StatusOK {
		return reply, errors.New(response.Body.String())
	}
	return reply, json.Unmarshal(response.Body.Bytes(), &reply)
}

// Enter implements api.ShellOpener.
func (n *apiNode) Enter(context.Context, fsm.JobID, int) (io.ReadWriteCloser, error) {
	return closedConn(), nil
}

func closedConn() net.Conn {
	conn, peer := net.Pipe()
	_ = peer.Close() // it cannot fail
	return conn
}

// recorder records a response. The client of an upgraded connection disconnects at once.
type recorder struct{ *httptest.ResponseRecorder }

func (r recorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	r.WriteHeader(http.StatusSwitchingProtocols)
	return closedConn(), nil, nil
}

func (recorder) SetReadDeadline(time.Time) error  { return nil }
func (recorder) SetWriteDeadline(time.Time) error { return nil }

func (n *apiNode) serve(ctx context.Context, credentials http.Header, method string, r request) recorder {
	req := httptest.NewRequestWithContext(ctx, method, r.path, strings.NewReader(r.body))
	req.Header.Set("Sec-Fetch-Site", "same-origin")
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(r.body, "{") {
		req.Header.Set("Content-Type", "application/json")
	}
	n.requests++
	req.RemoteAddr = fmt.Sprintf("10.%d.%d.%d:1", byte(n.requests>>16), byte(n.requests>>8), byte(n.requests))
	maps.Copy(req.Header, credentials)
	maps.Copy(req.Header, r.header)
	response := recorder{httptest.NewRecorder()}
	n.server.Handler().ServeHTTP(response, req)
	return response
}

func encodeJSON(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(data)
}
