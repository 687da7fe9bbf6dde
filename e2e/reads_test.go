package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// followerDelay is an ApplyDelay that is far longer than a request takes. It must stay well below 500 ms: a read
// can wait for two delayed entries, and after one second the follower would forward it to the leader.
const followerDelay = 300 * time.Millisecond

// TestReadAfterWrite checks read consistency on a cluster whose followers apply the log late. A client must see its
// own writes. A client that received a stream event must never read a state older than that event. Requests carry no
// index unless the subtest uses the Go client.
func TestReadAfterWrite(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{ApplyDelay: followerDelay})
	nonVoter, err := tc.Add(deadline(t, waitTimeout), "--no-voter")
	must(t, err)
	settle(t, tc)
	c := &laggingCluster{leader: leader(t, tc), nonVoter: nonVoter, repo: repository(t)}
	for _, n := range tc.Nodes {
		if n != c.leader && n != nonVoter {
			c.followers = append(c.followers, n)
		}
	}
	// The job matches no node, so the build stays unfinished and does not change after it is planned.
	c.sha = commit(t, c.repo, smallJob+"labels: {node: none}\nsteps: [{command: 'true'}]\n")

	t.Run("followers lag", c.followersLag)
	t.Run("builds over plain HTTP", c.builds)
	t.Run("secrets and drain over plain HTTP", c.secretsAndDrain)
	t.Run("tokens", c.tokens)
	t.Run("after a stream event", c.afterEvents)
	t.Run("Go client", c.goClient)
	t.Run("CLI", c.commandLine)
	t.Run("pages", c.pages)
	t.Run("no leader", c.noLeader) // last: it kills nodes
}

type laggingCluster struct {
	leader    *testcluster.Node
	followers []*testcluster.Node
	nonVoter  *testcluster.Node
	repo      *testcluster.Repository
	sha       string
}

// open sends a request as curl would: with a token and no index, following redirects.
func (c *laggingCluster) open(t *testing.T, n *testcluster.Node, token, method, path, body string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(deadline(t, waitTimeout), method, n.API+path, strings.NewReader(body))
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	httpClient := http.Client{CheckRedirect: func(next *http.Request, _ []*http.Request) error {
		next.Header.Set("Authorization", "Bearer "+token)
		return nil
	}}
	resp, err := httpClient.Do(req)
	must(t, err)
	return resp
}

// call returns the body of a response, which must have the status want.
func (c *laggingCluster) call(t *testing.T, n *testcluster.Node, token, method, path, body string, want int) string {
	t.Helper()
	resp := c.open(t, n, token, method, path, body)
	text, err := io.ReadAll(resp.Body)
	must(t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != want {
		t.Fatalf("%s %s at %s: status %d, want %d: %s", method, path, n.Name, resp.StatusCode, want, text)
	}
	return string(text)
}

// write sends a write to the first follower, which redirects it to the leader.
func (c *laggingCluster) write(t *testing.T, method, path, body string, want int) string {
	t.Helper()
	return c.call(t, c.followers[0], c.leader.Token, method, "/api/v1"+path, body, want)
}

// readers returns all nodes except the leader. A follower comes first, because only the first read after a write is
// sure to arrive before the follower has applied the write.
func (c *laggingCluster) readers() []*testcluster.Node {
	return append(slices.Clone(c.followers), c.nonVoter)
}

// wantRead checks at each reader whether the response for path contains text.
func (c *laggingCluster) wantRead(t *testing.T, path, text string, want bool) {
	t.Helper()
	for _, n := range c.readers() {
		if body := c.call(t, n, n.Token, http.MethodGet, path, "", http.StatusOK); strings.Contains(body, text) != want {
			t.Errorf("GET %s at %s: contains %q = %t, want %t: %s", path, n.Name, text, !want, want, body)
		}
	}
}

func (c *laggingCluster) newBuild(t *testing.T) fsm.BuildID {
	t.Helper()
	body := fmt.Sprintf(`{"repo": %q, "clone_url": %q, "sha": %q}`, c.repo.Name, c.repo.URL(), c.sha)
	var b api.Build
	must(t, json.Unmarshal([]byte(c.write(t, http.MethodPost, "/builds", body, http.StatusCreated)), &b))
	return b.ID
}

func (c *laggingCluster) cancel(t *testing.T, id fsm.BuildID) {
	t.Helper()
	c.write(t, http.MethodPost, fmt.Sprintf("/builds/%d/cancel", id), "", http.StatusOK)
}

// followersLag checks that followerDelay takes effect. It checks a lower bound, so a slow machine cannot make it
// fail. Without the delay, a follower applies an entry as soon as the next entry is replicated.
func (c *laggingCluster) followersLag(t *testing.T) {
	ctx := deadline(t, waitTimeout)
	for _, n := range c.followers {
		start := time.Now()
		first := request(t, http.MethodPut, c.leader.API+"/api/v1/secrets/FIRST", `{"value": "long enough"}`,
			"Authorization", "Bearer "+n.Token, "Content-Type", "application/json")
		must(t, nodeClient(t, c.leader).RemoveSecret(ctx, "", "FIRST"))
		c.call(t, n, n.Token, http.MethodGet, "/api/v1/secrets?stale&index="+first.Header.Get(api.HeaderIndex), "", http.StatusOK)
		if took := time.Since(start); took < followerDelay {
			t.Errorf("%s applied a write after %s, want at least %s", n.Name, took, followerDelay)
		}
	}
}

func (c *laggingCluster) builds(t *testing.T) {
	id := c.newBuild(t)
	c.wantRead(t, fmt.Sprintf("/api/v1/builds/%d", id), c.sha, true)
	id = c.newBuild(t)
	c.wantRead(t, "/api/v1/builds?limit=1", fmt.Sprintf(`"id":%d,`, id), true)
	c.cancel(t, id)
	c.wantRead(t, fmt.Sprintf("/api/v1/builds/%d", id), `"canceled_by"`, true)
}

func (c *laggingCluster) secretsAndDrain(t *testing.T) {
	c.write(t, http.MethodPut, "/secrets/PLAIN", `{"value": "long enough"}`, http.StatusNoContent)
	c.wantRead(t, "/api/v1/secrets", "PLAIN", true)
	c.write(t, http.MethodDelete, "/secrets/PLAIN", "", http.StatusNoContent)
	c.wantRead(t, "/api/v1/secrets", "PLAIN", false)
	node := "/nodes/" + string(c.nonVoter.ID)
	c.write(t, http.MethodPost, node+"/drain", "", http.StatusOK)
	c.wantRead(t, "/api/v1"+node, `"drained":true`, true)
	c.write(t, http.MethodPost, node+"/resume", "", http.StatusOK)
	c.wantRead(t, "/api/v1/nodes", `"drained":true`, false)
}

func (c *laggingCluster) newToken(t *testing.T, name string) string {
	t.Helper()
	var created api.CreatedToken
	body := c.write(t, http.MethodPost, "/tokens", fmt.Sprintf(`{"name": %q, "role": "reader"}`, name), http.StatusCreated)
	must(t, json.Unmarshal([]byte(body), &created))
	return created.Secret
}

func (c *laggingCluster) tokens(t *testing.T) {
	token := c.newToken(t, "brief")
	for _, n := range c.readers() {
		c.call(t, n, token, http.MethodGet, "/api/v1/builds", "", http.StatusOK)
	}
	c.wantRead(t, "/api/v1/tokens", "brief", true)
	c.write(t, http.MethodDelete, "/tokens/brief", "", http.StatusNoContent)
	for _, n := range c.readers() {
		c.call(t, n, token, http.MethodGet, "/api/v1/builds", "", http.StatusUnauthorized)
	}
}

// afterEvents follows builds at the non-voter, whose streams come from the leader and so
// are ahead of the followers.
func (c *laggingCluster) afterEvents(t *testing.T) {
	for _, path := range []string{"/api/v1/jobs/%d.1", "/api/v1/jobs?build=%d"} {
		id := c.newBuild(t)
		resp := c.open(t, c.nonVoter, c.leader.Token, http.MethodGet, fmt.Sprintf("/api/v1/builds/%d/events", id), "")
		t.Cleanup(func() { _ = resp.Body.Close() })
		events := bufio.NewScanner(resp.Body)
		awaitLine := func(text string) {
			for events.Scan() {
				if strings.Contains(events.Text(), text) {
					return
				}
			}
			t.Fatalf("the stream ended before %q: %v", text, events.Err())
		}
		planned := fmt.Sprintf(`"id":"%d.1"`, id)
		awaitLine(planned)
		c.wantRead(t, fmt.Sprintf(path, id), planned, true)
		c.cancel(t, id)
		awaitLine("event: end")
		c.wantRead(t, fmt.Sprintf(path, id), `"status":"canceled"`, true)
	}
}

func (c *laggingCluster) goClient(t *testing.T) {
	ctx, writer := deadline(t, waitTimeout), nodeClient(t, c.followers[0])
	for _, reader := range []*client.Client{writer, nodeClient(t, c.followers[1])} { // with and without the write's index
		created := trigger(t, writer, c.repo, c.sha)
		list, err := reader.Builds(ctx, client.Filter{Limit: 1})
		must(t, err)
		if len(list.Builds) != 1 || list.Builds[0].ID != created.ID {
			t.Errorf("the newest builds are %+v, want build %d", list.Builds, created.ID)
		}
	}
}

// commandLine runs each command in its own process, so that no index carries over.
func (c *laggingCluster) commandLine(t *testing.T) {
	run := func(n *testcluster.Node, args ...string) string {
		stdout, stderr, code := cli(t, []string{"NARWHAL_ADDR=" + n.API, "NARWHAL_TOKEN=" + n.Token}, args...)
		if code != 0 {
			t.Fatalf("narwhal %q at %s: exit status %d: %s", args, n.Name, code, stderr)
		}
		return stdout
	}
	for i, writer := range []*testcluster.Node{c.followers[0], c.leader} {
		name := fmt.Sprint("cli-", i)
		run(writer, "token", "create", name)
		if list := run(c.followers[0], "token", "list"); !strings.Contains(list, name) {
			t.Errorf("token %s, created at %s, is not listed: %s", name, writer.Name, list)
		}
	}
}

func (c *laggingCluster) pages(t *testing.T) {
	id := c.newBuild(t)
	c.wantRead(t, "/", fmt.Sprintf(`href="/builds/%d"`, id), true)
	page := fmt.Sprintf("/builds/%d", id)
	c.wantRead(t, page, page+"/cancel", true)
	c.cancel(t, id)
	c.wantRead(t, page, page+"/cancel", false)
}

// noLeader checks reads when only one of three voters is left. The non-voter forwards its reads to that voter. The
// test reads first while the nodes still consider the frozen node the leader, and then when they know of no leader.
func (c *laggingCluster) noLeader(t *testing.T) {
	token, path := c.newToken(t, "outage"), fmt.Sprintf("/api/v1/builds/%d", c.newBuild(t))
	c.wantRead(t, path, c.sha, true)
	survivor := c.followers[0]
	read := func() {
		for _, n := range []*testcluster.Node{c.nonVoter, survivor} {
			c.call(t, n, n.Token, http.MethodGet, path, "", http.StatusOK)
			c.call(t, n, token, http.MethodGet, path, "", http.StatusOK)
		}
	}
	must(t, c.followers[1].Kill())
	freeze(t, c.leader)
	read()
	must(t, c.leader.Kill())
	await(t, "the non-voter to know that there is no leader", func(context.Context) (bool, error) {
		return request(t, http.MethodGet, c.nonVoter.API+"/readyz", "").StatusCode == http.StatusServiceUnavailable, nil
	})
	read()
}

// freeze sends SIGSTOP and waits until all of the node's threads have stopped. On a busy host, they can serve several
// more requests after the signal is sent.
func freeze(t *testing.T, n *testcluster.Node) {
	t.Helper()
	must(t, n.Signal(syscall.SIGSTOP))
	await(t, n.Name+" to stop", func(context.Context) (bool, error) {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.PID()))
		for _, path := range threads {
			if status, err := os.ReadFile(path); !strings.Contains(string(status), "State:\tT") {
				return false, errors.Join(err, fmt.Errorf("%s does not show a stopped thread", path))
			}
		}
		return len(threads) > 0, err
	})
}
