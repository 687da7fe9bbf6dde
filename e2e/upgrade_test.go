package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// binaryOf returns the path of the binary of a release.
func binaryOf(t *testing.T, c release.Commit) string {
	t.Helper()
	path, err := c.Binary(deadline(t, 5*waitTimeout))
	must(t, err)
	return path
}

// tickerJobOn returns a pipeline with one job on n. The job prints numbered lines until the file "go" exists, and
// then prints the total.
func tickerJobOn(n *testcluster.Node) string {
	return inBusybox + "labels: {node: " + n.Name + `}
steps:
  - command: 'i=0; while test ! -e go; do echo line $i; i=$((i+1)); sleep 0.2; done; echo total $i'
  - command: echo second
`
}

var totalPattern = regexp.MustCompile(`(?m)^total (\d+)$`)

// TestRollingUpgrade upgrades a cluster from each release, node by node, while a job runs
// on each node and new builds arrive. Every job passes at its first attempt with a complete
// log, and all nodes end with the same state. A worker of the release runs jobs at each stage, and afterwards.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	for _, from := range release.All {
		t.Run(from.Name(), func(t *testing.T) {
			t.Parallel()
			rollingUpgrade(t, from)
		})
	}
}

func rollingUpgrade(t *testing.T, from release.Commit) {
	old, version := binaryOf(t, from), from.Version()
	tc, e := dockerCluster(t, testcluster.Options{Binary: old, Args: []string{"--cpu", "2", "--memory", "1Gi"}})
	c, r := anyNode(t, tc), repository(t)
	oldStateVersion := supportedStateVersion(t, tc.Nodes[0])
	quickJobSHA := commit(t, r, inBusybox+"steps: [{command: echo quickly}]\n")
	var longBuilds []api.Build
	for _, n := range tc.Nodes {
		b := trigger(t, c, r, commit(t, r, tickerJobOn(n)))
		awaitRunning(t, c, b.ID, "build")
		longBuilds = append(longBuilds, b)
	}
	useWorker := func() {}
	if from.StateVersion() >= release.Third.StateVersion() {
		useWorker = startOldWorker(t, tc)
	}
	// Upgrade the leader second, so that an upgraded node may lead an old one.
	leaderNode := leader(t, tc)
	order := slices.DeleteFunc(slices.Clone(tc.Nodes), func(n *testcluster.Node) bool { return n == leaderNode })
	order = slices.Insert(order, 1, leaderNode)
	var quickBuilds, heldBuilds []api.Build
	for i, n := range order {
		must(t, n.Stop())
		n.Binary = binary
		// Create a build while the node is down.
		quickBuilds = append(quickBuilds, trigger(t, anyNode(t, tc), r, quickJobSHA))
		must(t, n.Start(deadline(t, waitTimeout)))
		settle(t, tc)
		// It must end before the next stop, because the releases kill a job whose container is starting.
		awaitEnd(t, nodeClient(t, n), quickBuilds[len(quickBuilds)-1].ID)
		awaitVersions(t, tc, version, len(order)-1-i)
		// A node that has just started may forward the request to an old leader.
		await(t, "the status to show whether versions are mixed", func(context.Context) (bool, error) {
			out, stderr, code := cli(t, nil, "status", "--addr", n.API, "--data-dir", n.Dir)
			mixed := strings.Contains(out, "finish the upgrade")
			return code == 0 && mixed == (i < len(order)-1),
				fmt.Errorf("after %d of %d nodes: exit status %d: %s\n%s", i+1, len(order), code, stderr, out)
		})
		if last := order[len(order)-1]; i == len(order)-2 && leader(t, tc) == last {
			must(t, last.Stop()) // so that an upgraded node becomes the leader
			must(t, last.Start(deadline(t, waitTimeout)))
			settle(t, tc)
		}
		upgraded := nodeClient(t, n)
		b := trigger(t, upgraded, r, quickJobSHA)
		wantStatus(t, awaitEnd(t, upgraded, b.ID), fsm.Passed)
		if i < len(order)-1 {
			useWorker()
			if v := stateVersion(t, n); v > oldStateVersion {
				t.Fatalf("the state has version %d, but the old nodes support only %d", v, oldStateVersion)
			}
			if from != release.First {
				heldBuilds = append(heldBuilds, holdDeployment(t, upgraded))
				wantSameState(t, tc) // an upgrade replays the Raft log, which would hide a difference
			}
		}
		quickBuilds = append(quickBuilds, b)
	}
	awaitStateVersion(t, tc, fsm.StateVersion)
	useWorker()
	c = anyNode(t, tc)
	for _, b := range longBuilds {
		j := awaitRunning(t, c, b.ID, "build")
		touchInWorkspace(t, e.container(t, j.ID), "go")
	}
	for _, b := range heldBuilds {
		_, err := c.Approve(deadline(t, waitTimeout), job(t, b, "deploy").ID)
		must(t, err)
		wantStatus(t, awaitEnd(t, c, b.ID), fsm.Passed)
	}
	for _, b := range slices.Concat(longBuilds, quickBuilds) {
		b = awaitEnd(t, c, b.ID)
		wantStatus(t, b, fsm.Passed)
		for _, j := range b.Jobs { // including the plan job
			if len(j.Attempts) != 1 {
				t.Errorf("job %s has %d attempts: %s", j.ID, len(j.Attempts), summarize(b))
			}
		}
	}
	for _, b := range longBuilds {
		id := fsm.JobID{Build: b.ID, Seq: 1}
		if created := e.createdCount(t, id); created != 1 {
			t.Errorf("the engine created %d containers for job %s", created, id)
		}
		for _, n := range tc.Nodes {
			text := logText(t, nodeClient(t, n), id)
			total := totalPattern.FindStringSubmatch(text)
			if total == nil {
				t.Errorf("%s returned the log of %s without its end:\n%s", n.Name, id, text)
				continue
			}
			if lines, err := strconv.Atoi(total[1]); err != nil || !hasNumberedLines(text, lines) || !strings.Contains(text, "second") {
				t.Errorf("%s returned the log of %s with missing or repeated lines:\n%s", n.Name, id, text)
			}
		}
	}
	wantSameState(t, tc)
}

// startOldWorker starts a worker with the cluster's first binary. It returns a function that runs a job there.
func startOldWorker(t *testing.T, tc *testcluster.Cluster) (runJob func()) {
	t.Helper()
	r := repository(t)
	r.Name += "-worker"
	sha := commit(t, r, inBusybox+"labels: {site: office}\nsteps: [{command: cat narwhal.yml}]\n")
	token := workerToken(t, tc, api.NewWorkerToken{Repos: []string{r.Name}, Labels: map[string]string{"site": "office"}})
	awaitRegistered(t, tc, startWorker(t, tc, token.Secret), true)

	return func() {
		t.Helper()
		c := anyNode(t, tc)
		b := awaitEnd(t, c, trigger(t, c, r, sha).ID)
		wantStatus(t, b, fsm.Passed)
		if log := logText(t, c, job(t, b, "build").ID); !strings.Contains(log, "{site: office}") {
			t.Errorf("the log of the worker's job is %q", log)
		}
	}
}

// holdDeployment uses the features of the second release that decide a build's outcome: it finishes a build in which
// no job runs, and returns one whose deployment awaits approval.
func holdDeployment(t *testing.T, c *client.Client) api.Build {
	t.Helper()
	r := repository(t)
	r.Name += "-" + client.NewKey()
	const skipped = "  tagged: {when: {event: tag}, steps: [{command: 'true'}]}\n"
	wantStatus(t, awaitEnd(t, c, trigger(t, c, r, commit(t, r, inBusybox+"jobs:\n"+skipped)).ID), fsm.Passed)
	onMain := api.RestrictionChange{Refs: []string{"main"}}
	rules := api.EnvironmentChange{RestrictionChange: onMain, Approvers: []string{"admin"}}
	_, err := c.SetEnvironment(deadline(t, waitTimeout), r.Name, "production", rules)
	must(t, err)
	b := trigger(t, c, r, commit(t, r, inBusybox+"jobs:\n"+skipped+`
  version: {steps: [{command: 'echo number=7 > "$NARWHAL_OUTPUT"'}]}
  deploy:
    needs: [version, {job: tagged, optional: true}]
    environment: production
    steps: [{command: 'test "${needs.version.outputs.number}" = 7'}]
`))
	return awaitBuild(t, c, b.ID, "the deployment is held", func(b api.Build) bool {
		j, _ := findJob(b, "deploy")
		return j.Status == fsm.Held
	})
}

// TestUpgradeHoldsBackNewCommands upgrades a cluster whose nodes have a lower state version. While
// one old node holds the Raft log, running or not, the new leader must not propose RaiseVersion:
// the old node would stop at that entry. The new rules take effect after the last upgrade.
func TestUpgradeHoldsBackNewCommands(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Binary: binaryOf(t, release.Second)})
	old := tc.Nodes[2]
	oldVersion := supportedStateVersion(t, old)
	if oldVersion >= fsm.StateVersion {
		t.Fatalf("the old binary has state version %d, want less than %d", oldVersion, fsm.StateVersion)
	}
	awaitStateVersion(t, tc, oldVersion)
	wantHeldBack := func(when string, reader *testcluster.Node) {
		t.Helper()
		leaderNode := leader(t, tc)
		if leaderNode == old {
			t.Fatalf("%s: the old node is the leader", when)
		}
		runPassingBuild(t, leaderNode) // a leader tries to raise the version as soon as it is elected
		if v := stateVersion(t, leaderNode); v != oldVersion {
			t.Fatalf("%s: the state has version %d, want %d", when, v, oldVersion)
		}
		if !emptyBuildPasses(t, reader) {
			t.Fatalf("%s: %s applies a rule of state version 11", when, reader.Name)
		}
	}

	upgrade(t, tc, tc.Nodes[0])
	upgrade(t, tc, tc.Nodes[1])
	must(t, old.Stop())
	wantHeldBack("with the old node stopped", awaitNewLeader(t, tc, old))
	must(t, old.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	wantHeldBack("with the old node running", old)
	if !old.Running() || len(old.UnexpectedExits()) > 0 {
		t.Fatalf("the old node has exited: %v", old.UnexpectedExits())
	}

	upgrade(t, tc, old)
	awaitStateVersion(t, tc, fsm.StateVersion)
	if emptyBuildPasses(t, old) {
		t.Error("the rules of the old state version still apply after the last upgrade")
	}
	wantSameState(t, tc)
}

// upgrade restarts a node with the binary under test.
func upgrade(t *testing.T, tc *testcluster.Cluster, n *testcluster.Node) {
	t.Helper()
	must(t, n.Stop())
	n.Binary = binary
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
}

// emptyBuildPasses reports whether node n shows that a build in which no job runs has passed. From state version 11 on,
// its result is skipped.
func emptyBuildPasses(t *testing.T, n *testcluster.Node) bool {
	t.Helper()
	c, r := nodeClient(t, n), repository(t)
	b := trigger(t, c, r, commit(t, r, "jobs: {tagged: {when: {event: tag}, steps: [{command: 'true'}]}}\n"))

	b = awaitEnd(t, c, b.ID)
	wantStatus(t, b, fsm.Passed)
	return b.Result != fsm.Skipped
}

// supportedStateVersion returns the highest state version that a running node reports it can apply.
func supportedStateVersion(t *testing.T, n *testcluster.Node) uint {
	t.Helper()
	nodes, err := nodeClient(t, n).Nodes(deadline(t, waitTimeout))
	must(t, err)
	at := slices.IndexFunc(nodes, func(m api.Node) bool { return m.ID == n.ID })
	if at < 0 {
		t.Fatalf("%s does not list itself: %+v", n.Name, nodes)
	}
	return uint(nodes[at].StateVersion)
}

// awaitStateVersion waits until the state of every node has the given version.
func awaitStateVersion(t *testing.T, tc *testcluster.Cluster, want uint) {
	t.Helper()
	for _, n := range tc.Nodes {
		await(t, fmt.Sprintf("state version %d on %s", want, n.Name), func(context.Context) (bool, error) {
			v := stateVersion(t, n)
			return v == want, fmt.Errorf("the state has version %d", v)
		})
	}
}

// awaitVersions waits until `narwhal nodes` lists exactly count nodes with the given version.
func awaitVersions(t *testing.T, tc *testcluster.Cluster, version string, count int) {
	t.Helper()
	n := tc.Nodes[0]
	await(t, "the nodes' versions", func(ctx context.Context) (bool, error) {
		out, stderr, code := cli(t, nil, "nodes", "--addr", n.API, "--data-dir", n.Dir)
		if code != 0 {
			return false, errors.New(stderr)
		}
		return strings.Count(out, version) == count, fmt.Errorf("want %d nodes with version %s:\n%s", count, version, out)
	})
}

// stateVersion returns the version of a node's state.
func stateVersion(t *testing.T, n *testcluster.Node) uint {
	t.Helper()
	_, data, err := stateOf(deadline(t, waitTimeout), n)
	must(t, err)
	s, err := fsm.Restore(bytes.NewReader(data))
	must(t, err)
	return s.Version()
}

// wantSameState waits until all nodes have applied the same index, and checks that their states are identical.
func wantSameState(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	await(t, "all nodes to apply the same index", func(ctx context.Context) (bool, error) {
		hashes := make(map[string][]string) // by index
		for _, n := range tc.Nodes {
			index, state, err := stateOf(ctx, n)
			if err != nil {
				return false, err
			}
			hashes[index] = append(hashes[index], fmt.Sprintf("%x", sha256.Sum256(state)))
		}
		if len(hashes) > 1 {
			return false, fmt.Errorf("state hashes by index: %v", hashes)
		}
		for index, nodeHashes := range hashes {
			for _, hash := range nodeHashes {
				if hash != nodeHashes[0] {
					t.Fatalf("the states at index %s differ: %v", index, nodeHashes)
				}
			}
		}
		return true, nil
	})
}

// stateOf returns a node's own state, which may be stale, and its index.
func stateOf(ctx context.Context, n *testcluster.Node) (index string, state []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.API+"/api/v1/snapshot?stale=true", nil)
	if err != nil {
		return "", nil, err
	}
	req.Header.Set("Authorization", "Bearer "+n.Token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return "", nil, fmt.Errorf("get the state of %s: %s", n.Name, resp.Status)
	}
	state, err = io.ReadAll(resp.Body)
	return resp.Header.Get(api.HeaderIndex), state, err
}
