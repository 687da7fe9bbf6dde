package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/rabbittest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	brokerHookSecret = "the forge's secret"
	forgeRepo        = "acme/api"
)

// brokerCluster is a cluster that receives commits through RabbitMQ, together with a forge and a consumer of its
// events.
type brokerCluster struct {
	*testcluster.Cluster
	url    string // the broker's URL
	broker *rabbittest.Broker
	repo   *testcluster.Repository
	file   string // the repository's narwhal.yml
	clone  string // clone URL
	ran    ledger
	flags  []string      // the flags with which a node or an agent accepts webhooks
	events []brokerEvent // received so far, in order

	branches map[string]string // by SHA, for the commits that are not pushed to main
}

// TestRabbitMQ runs its subtests in order on one cluster and one broker. Each must leave both healthy.
func TestRabbitMQ(t *testing.T) {
	t.Parallel()
	b := &brokerCluster{ran: newLedger(t)}
	b.url, b.broker = rabbittest.Start(t)
	b.bindEventQueue(t)
	b.startForge(t)
	dir := t.TempDir()
	for name, text := range map[string]string{"amqp": b.url + "\n", "secret": brokerHookSecret + "\n"} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	host, _, _ := strings.Cut(strings.TrimPrefix(b.clone, "http://"), "/")
	b.flags = []string{
		"--amqp-file", filepath.Join(dir, "amqp"), "--webhook-secret-file", filepath.Join(dir, "secret"),
		"--github-host", host,
	}
	// Each build must come from a message. After an election, catch-up would build the head before its webhook is sent.
	args := append(slices.Clone(b.flags), "--catch-up=false")
	b.Cluster = cluster(t, testcluster.Options{Protocol: "http", Args: args, Env: []string{"no_proxy=127.0.0.1"}})

	for _, part := range []struct {
		name string
		test func(*testing.T)
	}{
		{"webhook at any node", b.webhookAtAnyNode},
		{"build events", b.buildEvents},
		{"test report events", b.testReportEvents},
		{"deleted branch", b.deletedBranch},
		{"request with a token", b.commitRequest},
		{"garbage", b.invalidMessages},
		{"standalone agent", b.standaloneAgent},
		{"broker restarts", b.brokerRestarts},
		{"leader dies with unacked messages", b.leaderDiesWithUnacked},
		{"leader dies while consuming", b.leaderDiesWhileConsuming},
		{"node metrics", b.nodeMetrics},
		{"event order", b.eventOrder},
	} {
		if !t.Run(part.name, part.test) {
			t.Fatal("the cluster may be unhealthy; skipping the remaining subtests")
		}
	}
}

// startForge creates the repository and serves it with git-http-backend.
func (b *brokerCluster) startForge(t *testing.T) {
	t.Helper()
	root := t.TempDir()
	var err error
	b.repo, err = testcluster.NewRepository(filepath.Join(root, forgeRepo+".git"), forgeRepo)
	must(t, err)
	b.file = smallJob + b.ran.file("steps: [{command: echo $NARWHAL_COMMIT >> LEDGER}]\n")
	commit(t, b.repo, b.file)
	execPath, err := exec.Command("git", "--exec-path").Output()
	must(t, err)
	server := httptest.NewServer(&cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(string(execPath)), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "GIT_CONFIG_NOSYSTEM=1"},
	})
	t.Cleanup(server.Close)
	b.clone = server.URL + "/" + forgeRepo + ".git"
}

// commits creates n commits on main.
func (b *brokerCluster) commits(t *testing.T, n int) []string {
	t.Helper()
	list, err := b.repo.Commits(n)
	must(t, err)
	return list
}

// sendPush sends a GitHub push webhook to a node or an agent.
func (b *brokerCluster) sendPush(ctx context.Context, addr, sha, secret string) (status int, body string, err error) {
	text, err := json.Marshal(map[string]any{
		"ref": "refs/heads/" + cmp.Or(b.branches[sha], "main"), "after": sha,
		"repository":  map[string]any{"full_name": forgeRepo, "clone_url": b.clone},
		"head_commit": map[string]any{"id": sha, "message": "a change", "author": map[string]any{"name": "somebody"}},
	})
	if err != nil {
		return 0, "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, addr+"/hooks/github", bytes.NewReader(text))
	if err != nil {
		return 0, "", err
	}
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(text)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-GitHub-Event", "push")
	req.Header.Set("X-GitHub-Delivery", "delivery-of-"+sha)
	req.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(response), err
}

// mustPush sends a push webhook that must be accepted on the first try.
func (b *brokerCluster) mustPush(t *testing.T, addr, sha string) {
	t.Helper()
	status, body, err := b.sendPush(deadline(t, waitTimeout), addr, sha, brokerHookSecret)
	if err != nil || status != http.StatusAccepted {
		t.Fatalf("webhook for %s at %s: %d %s %v", sha, addr, status, body, err)
	}
}

// redeliver sends a webhook for each commit, and retries it until it is accepted, as a forge does.
func (b *brokerCluster) redeliver(ctx context.Context, addrs []string, shas []string) error {
	for i, sha := range shas {
		err := testcluster.Await(ctx, "the webhook for "+sha+" to be accepted", func(ctx context.Context) (bool, error) {
			status, body, err := b.sendPush(ctx, addrs[i%len(addrs)], sha, brokerHookSecret)
			if err == nil && status != http.StatusAccepted {
				err = fmt.Errorf("%d %s", status, body)
			}
			return err == nil, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitBuilt waits until each commit has a build. It checks that the build passes and that no commit has two.
func (b *brokerCluster) awaitBuilt(t *testing.T, shas []string) []api.Build {
	t.Helper()
	c, bySHA := anyNode(t, b.Cluster), map[string][]api.Build{}
	await(t, "a build of every commit", func(ctx context.Context) (bool, error) {
		list, err := c.Builds(ctx, client.Filter{Limit: 200})
		if err != nil || list.Next != 0 {
			return false, fmt.Errorf("list builds: %w, the next page is %d", err, list.Next)
		}
		clear(bySHA)
		for _, build := range list.Builds {
			bySHA[build.SHA] = append(bySHA[build.SHA], build)
		}
		missing := slices.DeleteFunc(slices.Clone(shas), func(sha string) bool { return len(bySHA[sha]) > 0 })
		return len(missing) == 0, fmt.Errorf("%d commits have no build: %s", len(missing), missing)
	})
	var out []api.Build
	for _, sha := range shas {
		if n := len(bySHA[sha]); n != 1 {
			t.Errorf("commit %s has %d builds", sha, n)
		}
		build := awaitEnd(t, c, bySHA[sha][0].ID)
		if build.Status != fsm.Passed {
			t.Error(summarize(build))
		}
		out = append(out, build)
	}
	return out
}

func apiURLs(nodes ...*testcluster.Node) []string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.API)
	}
	return out
}

func (b *brokerCluster) webhookAtAnyNode(t *testing.T) {
	shas := b.commits(t, 4)
	for i, n := range b.Nodes {
		b.mustPush(t, n.API, shas[i])
	}
	// A redelivery must not create another build. Messages are consumed in order, so once the next message has been
	// processed, the redelivery has been processed too.
	b.mustPush(t, b.Nodes[2].API, shas[0])
	b.mustPush(t, b.Nodes[0].API, shas[3])
	b.awaitBuilt(t, shas[3:])
	for _, build := range b.awaitBuilt(t, shas) {
		if build.Event != fsm.EventPush || build.Branch != "main" || build.Message != "a change" || build.Repo != forgeRepo {
			t.Errorf("build %d has event %s, branch %s, message %q, repo %s", build.ID, build.Event, build.Branch, build.Message, build.Repo)
		}
		if b.ran.count(t, build.SHA) != 1 {
			t.Errorf("the step of %s ran %d times", build.SHA, b.ran.count(t, build.SHA))
		}
	}
	for _, n := range b.Nodes {
		if status, body, err := b.sendPush(deadline(t, waitTimeout), n.API, shas[0],
			"a forger's secret"); status != http.StatusForbidden {
			t.Errorf("a forged webhook at %s: %d %s %v", n.Name, status, body, err)
		}
	}
}

// deletedBranch sends a push and then the deletion of its branch through the queue.
func (b *brokerCluster) deletedBranch(t *testing.T) {
	ctx := deadline(t, waitTimeout)
	sha := commit(t, b.repo, smallJob+"schedule: [{cron: 0 3 1 1 *, branch: nightly}]\n"+b.ran.file("steps: [{command: echo $NARWHAL_COMMIT >> LEDGER}]\n"))
	_, err := b.repo.Git("branch", "nightly")
	must(t, err)
	send := func(body []byte) {
		t.Helper()
		resp, err := sendWebhook(ctx, follower(t, b.Cluster), "/hooks/github", body, signedHeaders("nightly", brokerHookSecret, body))
		if err != nil || resp.code != http.StatusAccepted {
			t.Fatalf("webhook: response %+v, %v", resp, err)
		}
	}
	send(pushPayload(t, forgeRepo, b.clone, "nightly", sha))
	b.awaitBuilt(t, []string{sha})
	if got := scheduledBranches(t, leader(t, b.Cluster), forgeRepo); got != "nightly" {
		t.Fatalf("scheduled branches = %q", got)
	}
	send(deletionPayload(t, forgeRepo, b.clone, "nightly", sha))
	await(t, "the branch's schedules to be removed", func(context.Context) (bool, error) {
		got := scheduledBranches(t, leader(t, b.Cluster), forgeRepo)
		return got == "", fmt.Errorf("scheduled branches = %q", got)
	})
	awaitSchedulesDropped(t, b.Cluster, forgeRepo, "nightly")
}

// invalidMessages publishes invalid messages, as any client with write access to the broker can. They must end up in
// the dead-letter queue.
func (b *brokerCluster) invalidMessages(t *testing.T) {
	ch := b.channel(t)
	bad := []string{
		"garbage", `{"v":99,"commit":{}}`,
		`{"v":1,"commit":{"repo":"acme/api","clone_url":"ext::sh -c id","sha":"` + strings.Repeat("a",
			40) + `","ref":"refs/heads/main","event":"push"}}`,
	}
	for _, body := range bad {
		must(t, ch.PublishWithContext(deadline(t, waitTimeout), "narwhal.ingest", "commit", true, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)}))
	}
	shas := b.commits(t, 1)
	b.mustPush(t, b.Nodes[0].API, shas[0])
	b.awaitBuilt(t, shas)
	var dead []string
	await(t, "the dead letters", func(context.Context) (bool, error) {
		for {
			d, ok, err := ch.Get("narwhal.commits.dead.v1", true)
			if err != nil {
				return false, err
			}
			if !ok {
				return len(dead) == len(bad), fmt.Errorf("dead letters = %q", dead)
			}
			dead = append(dead, string(d.Body))
		}
	})
	if !slices.Equal(dead, bad) {
		t.Errorf("dead letters = %q, want %q", dead, bad)
	}
}

// standaloneAgent runs `narwhal agent` without the address of any node.
func (b *brokerCluster) standaloneAgent(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), binary,
		append([]string{"agent", "--listen", "127.0.0.1:0", "--allow-protocol", "http"}, b.flags...)...)
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	url, ok := strings.CutPrefix(strings.TrimSpace(line), "webhooks at ")
	if err != nil || !ok {
		t.Fatalf("the agent printed %q, %v; %s", line, err, log.String())
	}
	addr := strings.TrimSuffix(url, "/hooks/github")
	await(t, "the agent to be healthy", func(ctx context.Context) (bool, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, addr+"/healthz", nil)
		if err != nil {
			return false, err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err
		}
		return resp.StatusCode == http.StatusOK, errors.Join(fmt.Errorf("status %s", resp.Status), resp.Body.Close())
	})
	shas := b.commits(t, 1)
	if status, body, err := b.sendPush(deadline(t, waitTimeout), addr, shas[0], "a forger's secret"); status != http.StatusForbidden {
		t.Errorf("a forged webhook: %d %s %v", status, body, err)
	}
	b.mustPush(t, addr, shas[0])
	b.awaitBuilt(t, shas)
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err != nil {
		t.Errorf("the agent exited with %v: %s", err, log.String())
	}
}

// commitRequest sends POST /commit to a follower.
func (b *brokerCluster) commitRequest(t *testing.T) {
	ctx, n, shas := deadline(t, waitTimeout), follower(t, b.Cluster), b.commits(t, 1)
	for cloneURL, want := range map[string]int{
		b.clone: http.StatusAccepted, strings.Replace(b.clone, forgeRepo, "other/private", 1): http.StatusUnprocessableEntity,
	} {
		body := fmt.Appendf(nil, `{"repo":%q,"clone_url":%q,"commit":%q,"ref":"main"}`, forgeRepo, cloneURL, shas[0])
		resp, err := sendWebhook(ctx, n, "/commit", body, map[string]string{"Authorization": "Bearer " + n.Token})
		if err != nil || resp.code != want {
			t.Fatalf("%s: response %+v, %v; want %d", cloneURL, resp, err, want)
		}
	}
	timeline, err := anyNode(t, b.Cluster).Timeline(ctx, b.awaitBuilt(t, shas)[0].ID)
	must(t, err)
	if by := timeline.Moments[0].By; by != fsm.ByAdmin {
		t.Errorf("the timeline names %q, want the token", by)
	}
}

// brokerRestarts kills the broker while commits wait in its queue. Every node still accepts
// webhooks, and they are built before the broker is back. Each commit is built once.
func (b *brokerCluster) brokerRestarts(t *testing.T) {
	shas := b.commits(t, 24)
	half := len(shas) / 2
	// Each commit has its own ref, so that none supersedes another. The last one is main's head.
	b.branches = map[string]string{}
	for _, sha := range shas[:len(shas)-1] {
		b.branches[sha] = "at-" + sha
		_, err := b.repo.Git("branch", b.branches[sha], sha)
		must(t, err)
	}
	must(t, b.redeliver(deadline(t, waitTimeout), apiURLs(b.Nodes...), shas[:half]))
	b.broker.Kill(t)
	for i, sha := range shas[half:] {
		b.mustPush(t, b.Nodes[i%len(b.Nodes)].API, sha)
	}
	body := deletionPayload(t, forgeRepo, b.clone, "gone", shas[0])
	resp, err := sendWebhook(deadline(t, waitTimeout), follower(t, b.Cluster), "/hooks/github", body,
		signedHeaders("gone", brokerHookSecret, body))
	if err != nil || resp.code != http.StatusAccepted {
		t.Errorf("a deletion without the broker: %+v, %v", resp, err)
	}
	b.awaitBuilt(t, shas[half:])
	b.broker.Restart(t)
	b.awaitPublishers(t)
	b.wantBuiltOnce(t, shas)
}

// awaitPublishers waits until the leader consumes again and every node publishes to the broker. A node that
// publishes a webhook to the broker responds without a build number.
func (b *brokerCluster) awaitPublishers(t *testing.T) {
	t.Helper()
	body := pushPayload(t, forgeRepo, b.clone, "main", b.commits(t, 1)[0])
	for _, n := range b.Nodes {
		await(t, n.Name+" to publish again", func(ctx context.Context) (bool, error) {
			resp, err := sendWebhook(ctx, n, "/hooks/github", body, signedHeaders("reconnected", brokerHookSecret, body))
			return err == nil && resp.code == http.StatusAccepted && resp.Build == 0, err
		})
	}
	ch := b.channel(t)
	await(t, "the leader to consume again", func(context.Context) (bool, error) {
		q, err := ch.QueueDeclarePassive("narwhal.commits.v1", true, false, false, false, nil)
		return err == nil && q.Consumers == 1 && q.Messages == 0, err
	})
}

// wantBuiltOnce checks that each commit has one build, and that its step ran at most once in each attempt.
func (b *brokerCluster) wantBuiltOnce(t *testing.T, shas []string) {
	t.Helper()
	for _, build := range b.awaitBuilt(t, shas) {
		attempts := len(job(t, build, "build").Attempts)
		if n := b.ran.count(t, build.SHA); n < 1 || n > attempts {
			t.Errorf("the step of %s ran %d times in %d attempts", build.SHA, n, attempts)
		}
	}
}

// leaderDiesWithUnacked freezes the leader, so that the messages sent to it stay unacknowledged until the broker drops
// it. Pushes to one branch continue throughout the failover, and none may overtake another.
func (b *brokerCluster) leaderDiesWithUnacked(t *testing.T) {
	leaderNode := leader(t, b.Cluster)
	shas := b.commits(t, 12)
	ch := b.channel(t)
	must(t, ch.Confirm(false))

	// A webhook would first wait for the frozen leader's settings, so the first push is published directly.
	ctx := deadline(t, waitTimeout)
	body := fmt.Appendf(nil, `{"v":1,"commit":{"repo":%q,"clone_url":%q,"sha":%q,"ref":"refs/heads/main","event":"push"}}`,
		forgeRepo, b.clone, shas[0])
	must(t, leaderNode.Signal(syscall.SIGSTOP))
	confirmation, err := ch.PublishWithDeferredConfirmWithContext(ctx, "narwhal.ingest", "commit", true, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
	must(t, err)
	if !confirmation.Wait() {
		t.Fatal("the broker rejected the message")
	}

	must(t, b.redeliver(ctx, b.urlsExcept(leaderNode), shas[1:]))
	must(t, leaderNode.Kill())
	b.wantBuiltOnce(t, shas)

	must(t, leaderNode.Start(deadline(t, waitTimeout)))
	settle(t, b.Cluster)
}

// leaderDiesWhileConsuming kills the leader while it consumes commits from the queue.
func (b *brokerCluster) leaderDiesWhileConsuming(t *testing.T) {
	leaderNode := leader(t, b.Cluster)
	shas := b.commits(t, 24)
	must(t, b.redeliver(deadline(t, waitTimeout), b.urlsExcept(leaderNode), shas[:20]))
	must(t, leaderNode.Kill())
	must(t, b.redeliver(deadline(t, waitTimeout), b.urlsExcept(leaderNode), shas[20:]))
	b.wantBuiltOnce(t, shas)
	must(t, leaderNode.Start(deadline(t, waitTimeout)))
	settle(t, b.Cluster)
}

func (b *brokerCluster) urlsExcept(n *testcluster.Node) []string {
	return apiURLs(slices.DeleteFunc(slices.Clone(b.Nodes), func(build *testcluster.Node) bool { return build == n })...)
}
