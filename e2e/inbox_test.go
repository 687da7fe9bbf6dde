package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// webhookCluster starts a cluster that accepts webhooks from f.
func webhookCluster(t *testing.T, f *forge) *testcluster.Cluster {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(file, []byte(webhookSecret+"\n"), 0o600))
	return cluster(t, testcluster.Options{
		Protocol: "file,http", Args: []string{"--webhook-secret-file", file, "--github-host", f.host},
	})
}

// runHooks runs `narwhal hooks` against n and decodes its JSON output into out.
func runHooks(t *testing.T, n *testcluster.Node, out any, args ...string) (stderr string, err error) {
	t.Helper()
	cmd := exec.CommandContext(deadline(t, waitTimeout), binary, append([]string{"hooks"}, args...)...)
	cmd.Args = append(cmd.Args, "--json")
	cmd.Env = append(os.Environ(), "NARWHAL_ADDR="+n.API, "NARWHAL_DATA_DIR="+n.Dir)
	var output strings.Builder
	cmd.Stderr = &output
	text, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	return output.String(), err
}

func deliveriesAt(t *testing.T, n *testcluster.Node, args ...string) []api.Delivery {
	t.Helper()
	var list api.DeliveryList
	await(t, "all nodes to report their deliveries", func(context.Context) (bool, error) {
		list = api.DeliveryList{}
		stderr, err := runHooks(t, n, &list, append([]string{"list"}, args...)...)
		return err == nil && len(list.Missing) == 0, fmt.Errorf("%w %s; missing nodes: %v", err, stderr, list.Missing)
	})
	return list.Deliveries
}

// TestDeliveries sends webhooks to one node, and lists, shows and replays them through other nodes.
func TestDeliveries(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	ctx := deadline(t, waitTimeout)
	recipient := follower(t, tc)
	r, ran := f.repository(t, "acme/api"), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo $NARWHAL_BUILD >> LEDGER}]\n"))
	body := f.pushBody(t, r, sha)

	first, err := sendWebhook(ctx, recipient, "/hooks/github", body, signedHeaders("d1", webhookSecret, body))
	must(t, err)
	if first.code != http.StatusAccepted || first.Build == 0 {
		t.Fatalf("response %+v", first)
	}
	wantStatus(t, awaitEnd(t, anyNode(t, tc), first.Build), fsm.Passed)
	_, err = sendWebhook(ctx, recipient, "/hooks/github", body, signedHeaders("d2", webhookSecret, body))
	must(t, err)
	_, err = sendWebhook(ctx, recipient, "/hooks/github", body, signedHeaders("d3", "a guess", body))
	must(t, err)
	ping := signedHeaders("d4", webhookSecret, body)
	ping["X-GitHub-Event"] = "ping"
	_, err = sendWebhook(ctx, recipient, "/hooks/github", body, ping)
	must(t, err)

	want := []struct {
		forgeID string
		status  inbox.Status
		build   fsm.BuildID
	}{{"d4", inbox.Ignored, 0}, {"d3", inbox.Refused, 0}, {"d2", inbox.Known, first.Build}, {"d1", inbox.Accepted, first.Build}}
	for _, n := range tc.Nodes {
		all := deliveriesAt(t, n)
		if len(all) != len(want) {
			t.Fatalf("%s lists %+v", n.Name, all)
		}
		for i, w := range want {
			if d := all[i]; d.ForgeID != w.forgeID || d.Status != w.status || d.Build != w.build ||
				d.NodeName != recipient.Name || d.Repo != r.Name {
				t.Errorf("%s lists %+v, want %+v", n.Name, d, w)
			}
		}
		if some := deliveriesAt(t, n, "--outcome", "refused", "--repo", r.Name, "--limit", "5"); len(some) != 1 ||
			!strings.Contains(some[0].Reason, "signature") {
			t.Errorf("%s lists the refused deliveries %+v", n.Name, some)
		}
	}
	all := deliveriesAt(t, recipient)
	original, forged := all[3].ID, all[1].ID

	var shown api.DeliveryBody
	other := otherNode(tc, recipient)
	if stderr, err := runHooks(t, other, &shown, "show", original); err != nil || shown.Body != string(body) {
		t.Errorf("%s shows %+v, %v %s", other.Name, shown, err, stderr)
	}
	var again api.Delivery
	for _, n := range tc.Nodes {
		if stderr, err := runHooks(t, n, &again, "replay", original); err != nil || again.Build != first.Build ||
			again.Status != inbox.Known {
			t.Errorf("replay at %s: %+v, %v %s", n.Name, again, err, stderr)
		}
		if stderr, err := runHooks(t, n, &again, "replay", forged, "--force"); err == nil ||
			!strings.Contains(stderr, "redeliver it from the forge") {
			t.Errorf("replay of a forged webhook at %s: %+v, %v %s", n.Name, again, err, stderr)
		}
	}
	if builds := buildsAtLeader(t, tc); len(builds) != 1 {
		t.Fatalf("replays created the builds %v", builds)
	}
	if stderr, err := runHooks(t, other, &again, "replay", original, "--force"); err != nil ||
		again.Build == first.Build || again.Status != inbox.Accepted {
		t.Fatalf("forced replay: %+v, %v %s", again, err, stderr)
	}
	created := awaitEnd(t, anyNode(t, tc), again.Build)
	wantStatus(t, created, fsm.Passed)
	if created.RetryOf != first.Build || created.Author != "Otter" || created.SHA != sha {
		t.Errorf("build of the forced replay: %+v", created)
	}
	if got := ran.lines(t); len(got) != 2 {
		t.Errorf("the step wrote %q", got)
	}

	// While the receiving node is down, the others report that its deliveries are missing.
	must(t, recipient.Kill())
	var rest api.DeliveryList
	if stderr, err := runHooks(t, other, &rest, "list"); err != nil || len(rest.Deliveries) != 0 ||
		len(rest.Missing) != 1 || !strings.Contains(stderr, recipient.Name) {
		t.Errorf("without %s: %+v, %v %s", recipient.Name, rest, err, stderr)
	}
	must(t, recipient.Start(deadline(t, waitTimeout)))
	if all := deliveriesAt(t, recipient); len(all) != 4 || all[3].Replays != 4 {
		t.Errorf("after the restart: %+v", all)
	}
}

func otherNode(tc *testcluster.Cluster, except *testcluster.Node) *testcluster.Node {
	for _, n := range tc.Nodes {
		if n != except {
			return n
		}
	}
	return nil
}

// TestWebhookSurvivesKill sends a webhook to a node that cannot reach a leader, and kills the node after it has
// stored the webhook. The commit must be built once after the restart.
func TestWebhookSurvivesKill(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	n := follower(t, tc)
	r, ran := f.repository(t, "acme/api"), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo $NARWHAL_COMMIT >> LEDGER}]\n"))
	body := f.pushBody(t, r, sha)
	resume := freezeOthers(t, tc, n)
	var sender errgroup.Group
	sender.Go(func() error { // the sender never learns whether the webhook arrived
		resp, err := sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, signedHeaders("d1", webhookSecret, body))
		if err == nil && resp.code == http.StatusAccepted {
			return fmt.Errorf("without a leader: response %+v", resp)
		}
		return nil
	})
	await(t, "the webhook to be stored", func(ctx context.Context) (bool, error) {
		list, err := nodeClient(t, n).Hooks(ctx, client.HookFilter{Limit: 5})
		if err == nil && len(list.Deliveries) == 1 && list.Deliveries[0].Status != inbox.Waiting {
			t.Fatalf("without a leader: %+v", list.Deliveries)
		}
		return len(list.Deliveries) == 1, errors.Join(err, fmt.Errorf("deliveries = %+v", list.Deliveries))
	})
	must(t, n.Kill())
	must(t, sender.Wait())
	resume()
	must(t, n.Start(deadline(t, waitTimeout)))
	b := awaitWebhookBuild(t, tc, n)
	wantStatus(t, b, fsm.Passed)
	if b.SHA != sha || b.Author != "Otter" {
		t.Errorf("build = %+v", b)
	}
	if n, builds := ran.count(t, sha), buildsAtLeader(t, tc); n != 1 || len(builds) != 1 {
		t.Errorf("the step ran %d times; builds = %v", n, builds)
	}
}

// freezeOthers sends SIGSTOP to all nodes but one, as if their hosts hung, until resume is called.
func freezeOthers(t *testing.T, tc *testcluster.Cluster, except *testcluster.Node) (resume func()) {
	t.Helper()
	signal := func(s syscall.Signal) {
		t.Helper()
		for _, other := range tc.Nodes {
			if other != except {
				must(t, other.Signal(s))
			}
		}
	}
	signal(syscall.SIGSTOP)
	return func() { signal(syscall.SIGCONT) }
}

// awaitWebhookBuild waits until the only webhook that n received is enqueued and its build has ended.
func awaitWebhookBuild(t *testing.T, tc *testcluster.Cluster, n *testcluster.Node) api.Build {
	t.Helper()
	var delivery api.Delivery
	await(t, "the webhook to be enqueued", func(context.Context) (bool, error) {
		all := deliveriesAt(t, n)
		delivery = all[0]
		// The status is Known if the frozen leader later read the request that the killed node had sent.
		return len(all) == 1 && (delivery.Status == inbox.Accepted || delivery.Status == inbox.Known), fmt.Errorf("deliveries = %+v", all)
	})
	return awaitEnd(t, anyNode(t, tc), delivery.Build)
}

// TestWebhookWithoutLeader sends a webhook while there is no leader. The response asks the forge to retry, but the
// commit must be built even if it does not.
func TestWebhookWithoutLeader(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	n := follower(t, tc)
	r := f.repository(t, "acme/api")
	sha := commit(t, r, smallJob+"steps: [{command: 'true'}]\n")
	body := f.pushBody(t, r, sha)
	resume := freezeOthers(t, tc, n)
	resp, err := sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, signedHeaders("d1", webhookSecret, body))
	if err != nil || resp.code != http.StatusServiceUnavailable {
		t.Errorf("without a leader: response %+v, %v", resp, err)
	}
	resume()
	b := awaitWebhookBuild(t, tc, n)
	wantStatus(t, b, fsm.Passed)
	if builds := buildsAtLeader(t, tc); b.SHA != sha || len(builds) != 1 {
		t.Errorf("built commit %s; builds = %v", b.SHA, builds)
	}
	if resp, err = sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body,
		signedHeaders("d1", webhookSecret, body)); err != nil || !resp.Known || resp.Build != b.ID {
		t.Errorf("redelivery: response %+v, %v", resp, err)
	}
}

// TestLateWebhook freezes a node that holds a pending webhook, and pushes to the same branch again. The older commit
// must not be built after the newer one.
func TestLateWebhook(t *testing.T) {
	t.Parallel()
	f := newForge(t)
	tc := webhookCluster(t, f)
	n := follower(t, tc)
	r := f.repository(t, "acme/api")
	first := commit(t, r, smallJob+"steps: [{command: 'true'}]\n")
	push := func(n *testcluster.Node, sha, id string) webhookResponse {
		t.Helper()
		body := f.pushBody(t, r, sha)
		resp, err := sendWebhook(deadline(t, waitTimeout), n, "/hooks/github", body, signedHeaders(id, webhookSecret, body))
		must(t, err)
		return resp
	}
	if resp := push(otherNode(tc, n), first, "d1"); resp.code != http.StatusAccepted {
		t.Fatalf("response %+v", resp)
	}
	for _, other := range tc.Nodes { // kill them: a frozen leader would read the request later
		if other != n {
			must(t, other.Kill())
		}
	}
	if resp := push(n, commit(t, r, smallJob+"steps: [{command: 'true # old'}]\n"), "d2"); resp.code != http.StatusServiceUnavailable {
		t.Errorf("without a leader: response %+v", resp)
	}
	must(t, n.Signal(syscall.SIGSTOP))
	newest := commit(t, r, smallJob+"steps: [{command: 'true # new'}]\n") // before a leader can poll the remote
	for _, other := range tc.Nodes {
		if other != n {
			must(t, other.Start(deadline(t, waitTimeout)))
		}
	}
	var created fsm.BuildID
	await(t, "the newest push to be accepted", func(context.Context) (bool, error) {
		resp := push(otherNode(tc, n), newest, "d3")
		created = resp.Build
		return resp.code == http.StatusAccepted, fmt.Errorf("response %+v", resp)
	})
	wantStatus(t, awaitEnd(t, nodeClient(t, otherNode(tc, n)), created), fsm.Passed)
	sleep(t, 10*time.Second) // a webhook is treated as late only after this long
	must(t, n.Signal(syscall.SIGCONT))
	var delayed api.Delivery
	await(t, "the old webhook to be processed", func(context.Context) (bool, error) {
		for _, d := range deliveriesAt(t, n) {
			if d.ForgeID == "d2" {
				delayed = d
			}
		}
		return delayed.ID != "" && delayed.Status != inbox.Waiting, fmt.Errorf("delivery = %+v", delayed)
	})
	if delayed.Status != inbox.Ignored || !strings.Contains(delayed.Reason, "a later push to its branch has been built") {
		t.Errorf("delivery = %+v, want it ignored as superseded", delayed)
	}
	if builds := buildsAtLeader(t, tc); len(builds) != 2 {
		t.Errorf("builds = %v, want two", builds)
	}
}
