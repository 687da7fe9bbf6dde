package e2e

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// planOnly returns the options of a cluster in which only workers run steps.
func planOnly(nodes int, args ...string) testcluster.Options {
	return testcluster.Options{Nodes: nodes, Protocol: "file,http", Args: append([]string{"--plan-only"}, args...)}
}

var workerTokens atomic.Int64 // numbers the names of tokens

// workerToken creates a worker token with a unique name. By default, its trust level is that of trigger's builds.
func workerToken(t *testing.T, tc *testcluster.Cluster, spec api.NewWorkerToken) api.CreatedWorkerToken {
	t.Helper()
	spec.Name = fmt.Sprint("token-", workerTokens.Add(1))
	if spec.Trust == nil {
		spec.Trust = []fsm.TrustLevel{fsm.TrustRepository}
	}
	token, err := anyNode(t, tc).CreateWorkerToken(deadline(t, waitTimeout), spec, client.NewKey())
	must(t, err)
	return token
}

// repoToken creates a worker token for one repository, so that parallel subtests do not share workers.
func repoToken(t *testing.T, tc *testcluster.Cluster, r *testcluster.Repository) api.CreatedWorkerToken {
	t.Helper()
	return workerToken(t, tc, api.NewWorkerToken{Repos: []string{r.Name}})
}

// newWorker returns a worker that has not been started. If it is running when the test ends, it must stop without an error.
func newWorker(t *testing.T, tc *testcluster.Cluster, url, token string, args ...string) *testcluster.Worker {
	t.Helper()
	w, err := tc.NewWorker(url, token, args...)
	must(t, err)
	t.Cleanup(func() {
		if w.Running() {
			if err := errors.Join(w.Stop(), w.Exit()); err != nil {
				t.Errorf("stop %s: %v", w.Name, err)
			}
		}
	})
	return w
}

// startWorker starts a worker whose tunnels end at a follower, if there is one.
func startWorker(t *testing.T, tc *testcluster.Cluster, token string, args ...string) *testcluster.Worker {
	t.Helper()
	n := tc.Nodes[0]
	if len(tc.Nodes) > 1 {
		n = follower(t, tc)
	}
	w := newWorker(t, tc, n.API, token, args...)
	must(t, w.Start(deadline(t, waitTimeout)))
	return w
}

// awaitState waits until the leader's state passes a check.
func awaitState(t *testing.T, tc *testcluster.Cluster, description string, check func(*fsm.State) error) {
	t.Helper()
	await(t, description, func(ctx context.Context) (bool, error) {
		_, body, err := anyNode(t, tc).Snapshot(ctx)
		if err != nil {
			return false, err
		}
		defer body.Close()
		s, err := fsm.Restore(body)
		if err == nil {
			err = check(s)
		}
		return err == nil, err
	})
}

// awaitRegistered waits until the state has a worker, or lacks it.
func awaitRegistered(t *testing.T, tc *testcluster.Cluster, w *testcluster.Worker, want bool) {
	t.Helper()
	awaitState(t, tc, fmt.Sprintf("%s to be registered (%t)", w.Name, want), func(s *fsm.State) error {
		if _, ok := s.Node(w.ID); ok != want {
			return fmt.Errorf("its log:\n%s", w.Log())
		}
		return nil
	})
}

// wantAttemptsOn checks which workers have run the attempts of a job.
func wantAttemptsOn(t *testing.T, b api.Build, name string, workers ...*testcluster.Worker) {
	t.Helper()
	same := func(a api.Attempt, w *testcluster.Worker) bool { return a.Node == w.ID }
	if !slices.EqualFunc(job(t, b, name).Attempts, workers, same) {
		var want []fsm.NodeID
		for _, w := range workers {
			want = append(want, w.ID)
		}
		t.Fatalf("want the attempts of %s on %s: %s", name, want, summarize(b))
	}
}

// wantFinalExit waits until a worker exits with the status that prevents a restart, and checks its message.
func wantFinalExit(t *testing.T, w *testcluster.Worker, message string) {
	t.Helper()
	err := w.WaitExit(deadline(t, waitTimeout))
	if status, ok := errors.AsType[*exec.ExitError](err); !ok || status.ExitCode() != exit.NoRestart {
		t.Fatalf("%s: got %v, want exit status %d:\n%s", w.Name, err, exit.NoRestart, w.Log())
	}
	wantOutput(t, w.Log(), message)
}

// sockets returns the lines of `ss` about a process.
func sockets(t *testing.T, pid int, flags ...string) []string {
	t.Helper()
	needs.Packages(t, "network")
	out, err := exec.CommandContext(t.Context(), "ss", append([]string{"-Hnp"}, flags...)...).Output()
	must(t, err)
	return slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool {
		return !strings.Contains(line, fmt.Sprintf("pid=%d,", pid))
	})
}

// clusterSecrets returns a node's keys, as bytes and in base64, and its tokens.
func clusterSecrets(t *testing.T, n *testcluster.Node) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir, "identity.json"))
	must(t, err)
	var identity map[string]json.RawMessage
	must(t, json.Unmarshal(text, &identity))
	joinToken, err := os.ReadFile(n.JoinToken())
	must(t, err)
	all := []string{n.Token, string(bytes.TrimSpace(joinToken))}
	for _, field := range []string{"ca_key", "key", "gossip_key", "join_secret", "api_secret"} {
		var key []byte
		must(t, json.Unmarshal(identity[field], &key))
		all = append(all, string(key), base64.StdEncoding.EncodeToString(key))
	}
	return all
}

func wantArtifact(t *testing.T, c *client.Client, id fsm.JobID, path, want string) {
	t.Helper()
	file, err := c.Artifact(deadline(t, waitTimeout), id, 0, path)
	must(t, err)
	defer file.Close()
	if got, err := io.ReadAll(file); err != nil || string(got) != want {
		t.Errorf("the artifact %s of job %s is %q, want %q: %v", path, id, got, want, err)
	}
}

// TestWorker runs a job with a secret on a worker, and inspects the worker meanwhile.
func TestWorker(t *testing.T) {
	t.Parallel()
	tc := cluster(t, planOnly(1))
	c, r, n := anyNode(t, tc), repository(t), tc.Nodes[0]
	token := repoToken(t, tc, r).Secret
	w := startWorker(t, tc, token)
	must(t, c.SetSecret(t.Context(), r.Name, "PASSWORD", "swordfish"))
	wait, release := newLatch(t)
	id := trigger(t, c, r, commit(t, r, smallJob+`
secrets: [PASSWORD]
artifacts: {paths: [result]}
steps: [{command: 'echo "$PASSWORD ${#PASSWORD}"; `+wait+`; echo done > result'}]
`)).ID
	j := awaitRunning(t, c, id, "build")
	awaitLog(t, c, j.ID, "*** 9\n")

	if len(sockets(t, n.PID(), "--listening")) == 0 {
		t.Error("ss does not show the node's sockets")
	}
	if listening := sockets(t, w.PID(), "--listening"); len(listening) > 0 {
		t.Errorf("the worker listens on %q", listening)
	}
	for _, secret := range append(clusterSecrets(t, n), "swordfish", token[strings.LastIndex(token, "-")+1:]) {
		wantNotOnDisk(t, w.Dir, secret)
	}

	release()
	b := awaitEnd(t, c, id)
	wantStatus(t, b, fsm.Passed)
	wantAttemptsOn(t, b, "build", w)
	must(t, w.Vanish())
	wantLogLines(t, c, j.ID, "*** 9")
	wantArtifact(t, c, j.ID, "result", "done\n")
}
