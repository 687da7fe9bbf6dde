package doctor

import (
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func (c *fakeCluster) addWorkerToken(t *testing.T, token fsm.WorkerToken) string {
	digest := sha256.Sum256([]byte(token.Name))
	token.Digest, token.Trust = digest[:], []fsm.TrustLevel{fsm.TrustRepository}
	c.apply(t, fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &token}})
	return token.ID()
}

func TestPlanners(t *testing.T) {
	const none = "warning: no node can run plan jobs"
	c := newFakeCluster(t, "a")
	status := api.Status{Members: []api.Member{{ID: "a", Alive: true}}}
	worker := fsm.Node{ID: "worker_1", Worker: &fsm.Worker{Token: c.addWorkerToken(t, fsm.WorkerToken{Name: "office"})}}
	c.apply(t, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: worker}})
	want(t, c.doctors["a"].Check(t.Context(), c.state, status), "workers", none)
	c.apply(t, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "a", PlanOnly: true}}})
	want(t, checkPlanners(status, c.state), "workers")
	want(t, checkPlanners(api.Status{Members: []api.Member{{ID: "a"}}}, c.state), "workers", none)
	c.apply(t, fsm.Command{DrainNode: &fsm.DrainNode{Node: "a", Drain: true}})
	want(t, checkPlanners(status, c.state), "workers", none)
}

func TestWorkerTokensWithDocker(t *testing.T) {
	c := newFakeCluster(t, "a")
	c.addWorkerToken(t, fsm.WorkerToken{Name: "once", Allow: []string{"docker"}, Ephemeral: true})
	c.addWorkerToken(t, fsm.WorkerToken{Name: "gpu", Allow: []string{"gpus"}})
	want(t, checkWorkerTokens(c.state), "workers")
	c.addWorkerToken(t, fsm.WorkerToken{Name: "office", Allow: []string{"docker"}})
	c.addWorkerToken(t, fsm.WorkerToken{Name: "vm-1", Allow: []string{"privileged"}, Pool: "vm"})
	c.addWorkerToken(t, fsm.WorkerToken{Name: "vm-2", Allow: []string{"privileged"}, Pool: "vm"})
	findings := checkWorkerTokens(c.state)
	want(t, findings, "workers", "warning: workers allow docker")
	if !strings.HasSuffix(findings[0].Message, ": pool vm, token office") {
		t.Errorf("message %q, want the pool once and the token", findings[0].Message)
	}
}
