package fsm

import (
	"strings"

	"pgregory.net/rapid"
)

// drawWorkerToken draws one of a few tokens. The ID of each of its workers ends with its name.
func drawWorkerToken(t *rapid.T) *WorkerToken {
	ephemeral, limited := newWorkerToken("ephemeral", TrustRepository), newWorkerToken("limited", TrustRepository)
	ephemeral.Ephemeral, limited.Repos = true, []string{"q"}
	return rapid.SampledFrom([]*WorkerToken{
		newWorkerToken("single", TrustFork, TrustRepository), newWorkerToken("forks", TrustFork), ephemeral, limited,
	}).Draw(t, "token")
}

// drawWorkerCommands draws the commands with which a worker joins, or one that removes it.
func drawWorkerCommands(t *rapid.T) []Command {
	token := drawWorkerToken(t)
	id := NodeID(rapid.SampledFrom([]string{"worker_1", "worker_2"}).Draw(t, "worker") + token.Name)
	if rapid.IntRange(0, 2).Draw(t, "joins") > 0 {
		return []Command{addWorkerToken(token), useWorkerToken(token, id), registerWorker(token, id)}
	}
	return []Command{rapid.SampledFrom([]Command{
		revokeWorkerToken(token), revokeWorkerToken(token),
		{RemoveNode: &RemoveNode{Node: id}}, {RemoveDeadNode: &RemoveDeadNode{Node: id}},
	}).Draw(t, "leaves")}
}

// checkWorkers checks the jobs that are placed on workers. A worker of a revoked token keeps only exclusive jobs.
func checkWorkers(t *rapid.T, s *State) {
	for b := range s.Builds(0) {
		for j := range s.Jobs(b.ID) {
			a, _ := j.Current()
			if !j.Status.Placed() || !a.Node.IsWorker() {
				continue
			}
			n, _ := s.Node(a.Node)
			token, valid := s.WorkerToken(n.Worker.Token)
			switch {
			case j.Kind == KindPlan || !strings.HasSuffix(string(a.Node), strings.Split(a.WorkerName, "-")[0]):
				t.Fatalf("%s is on the worker %q", jobLine(j), a.WorkerName)
			case n.Worker.Ephemeral && n.Placed > 1:
				t.Fatalf("the ephemeral worker %s has %d jobs", n.ID, n.Placed)
			case !valid && !j.Exclusive():
				t.Fatalf("%s, but the worker's token was revoked", jobLine(j))
			case valid && !j.Exclusive() && (len(token.Trust) != 1 || token.Trust[0] != s.Trust(b) || !Covers(token.Repos, j.Repo)):
				t.Fatalf("%s, but the worker has the token %+v", jobLine(j), token)
			}
		}
	}
}
