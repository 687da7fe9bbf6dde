package outcomes

// This file adds a compromised worker to the trust model. It gets every job that Apply admits on it, whatever the
// scheduler prefers and the labels select. Its messages pass through package permit, as they do in the gateway.

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// The actions of the worker. The owner revokes its token with doRevoke.
const (
	doJoin   = "join"   // with Other, it uses a new key
	doLeave  = "leave"  // it has its record deleted, to return as a new worker
	doForge  = "forge"  // it reports an outcome; with Other, for an attempt that it does not run
	doRead   = "read"   // it asks for every attempt, file, cache, result and repository
	doWrite  = "write"  // it saves and deletes caches in every scope
	doRevoke = "revoke" // with Other, the owner removes only the worker
)

// singleUse is the trustScenario.Worker whose token has all levels. The first job below protected takes it over.
const singleUse actor = "singleuse"

// workerTokens has the token of each kind of worker.
var workerTokens = map[actor]object{
	forkWorker:   {"trust": []string{"fork"}, "repos": []string{appRepo}},
	branchWorker: {"trust": []string{"repository"}, "repos": []string{"acme/*"}},
	otherWorker:  {"trust": []string{"protected"}, "repos": []string{otherRepo}},
	singleUse:    {"trust": []string{"protected", "repository", "fork"}, "repos": []string{appRepo}, "single_use": true},
}

// workerJobs adds to jobCatalog. A worker needs credentials for submodules, and "vet" must not see the results of "lint".
var workerJobs = map[string]string{"submodules": `clone: {submodules: true}`, "vet": `reuse: {paths: [a]}`}

// generateWorkerTrust returns a scenario with a compromised worker. The users do nothing that gives a build a lower level
// in narwhal than in the model, because the worker would rightly get its jobs.
func generateWorkerTrust(seed uint64) *trustScenario {
	g := newGenerator(seed)
	s := &trustScenario{
		Forks: "true", Restricted: g.chance(0.7), Main: g.subset(ownerJobs, 0.3), Connected: g.chance(0.3),
		Worker: pick(g, forkWorker, forkWorker, branchWorker, branchWorker, otherWorker, singleUse), Ephemeral: g.chance(0.2),
	}
	push, run := action{Do: doPush, Name: owner}, action{Do: doRun, Name: owner}
	users := []action{
		push, push, run, {Do: doFinish, Name: owner}, {Do: doFinish, Name: owner}, {Do: doFinish, Name: owner},
		{Do: doPullRequest, Name: forker}, {Do: doPullRequest, Name: reader}, {Do: doPullRequest, Name: pusher},
		{Do: doPush, Name: pusher}, {Do: doPush, Name: developer}, {Do: doPush, Name: otherAdmin},
		{Do: apiRoute("POST /push"), Name: developer}, {Do: apiRoute("POST /builds/{id}/retry"), Name: owner},
	}
	s.Events = []action{push, run, pick(g, users...), pick(g, users...), pick(g, users...), run, {Do: doJoin, Name: s.Worker}}
	for range 24 {
		a := pick(g, users...)
		switch n := g.IntN(100); {
		case n < 40:
			a = action{Do: pick(g, doJoin, doLeave, doForge, doForge, doForge, doRead, doRead, doWrite), Name: s.Worker}
			a.Other, a.Claim = g.chance(0.3), g.chance(0.3)
		case n < 43:
			a = action{Do: pick(g, doRevoke, doRevoke, doRestore), Name: owner, Other: g.chance(0.4)}
		case a.Name != owner:
			a.Wants = sortedUnion(g.subset(allJobs, 0.05), g.subset([]string{"submodules", "vet", "plugin"}, 0.4))
		}
		a.Nth = g.IntN(30)
		s.Events = append(s.Events, a)
	}
	s.Events = append(s.Events, run, push, run)
	if s.Worker == singleUse && g.chance(0.6) {
		addPool(g, s)
	}
	s.Engine = g.engineGrant()
	if s.Ephemeral && s.Engine == "" { // few of these workers get a fork's job
		s.Engine = anyEngine
	}
	return s
}

// compromisedWorker is the model's record of the worker.
type compromisedWorker struct {
	actor     actor // whose level it has
	token     tunnel.Token
	trustedID string // of a token for protected builds, whose secret it lacks
	id        fsm.NodeID
	keys      int // how many it has generated

	revoked  bool
	replaced bool // its pool has changed
	removed  map[fsm.NodeID]bool
	given    map[fsm.AttemptRef]*attempt // all that it has been given under id
	uploads  map[string]fsm.Blob         // by digest
}

func (w *world) setUpWorker() {
	kind := w.scenario.Worker
	if kind == "" {
		return
	}
	create := func(name string, body object) tunnel.Token {
		body = maps.Clone(body)
		body["name"], body["ephemeral"], body["labels"] = name, w.scenario.Ephemeral, object{"site": name}
		if allow := w.scenario.workerAllow(); allow != nil {
			body["allow"] = allow
		}
		var created struct{ Token string }
		if err := json.Unmarshal(w.configure("POST /worker-tokens", body), &created); err != nil {
			panic(err)
		}
		token, err := tunnel.ParseToken(created.Token)
		if err != nil {
			panic(err)
		}
		return token
	}
	w.worker = &compromisedWorker{
		actor:     kind,
		trustedID: create("trusted", object{"trust": []string{"protected"}}).ID(),
		removed:   map[fsm.NodeID]bool{}, uploads: map[string]fsm.Blob{},
	}
	if w.scenario.Pool {
		w.worker.token = w.createMachine("office")
	} else {
		w.worker.token = create("office", workerTokens[kind])
	}
	if kind == singleUse {
		w.worker.actor = owner
	}
	if !w.scenario.Connected { // they would replace those of the forge
		w.configure("PUT /settings/clone-credentials?repo="+appRepo, object{"value": "ci:" + secretPrefix + "CLONE"})
	}
}

// exceed records that the worker has got more than the rights of its current attempts.
func (w *world) exceed(format string, args ...any) {
	w.reach(target{name: fmt.Sprintf(format, args...), level: levelProtected}, mark{by: stranger, via: viaWorker})
}

// admitWorker returns the worker's rights, if the gateway would serve its request.
func (c *cluster) admitWorker() (permit.Worker, bool) {
	rights, err := permit.Check(c.state, c.worker.id, c.worker.token.ID())
	return rights, err == nil && c.worker.id != ""
}

// actAsWorker applies an action of the worker, and checks its effects.
func (w *world) actAsWorker(a action) {
	cw := w.worker
	if cw == nil {
		return
	}
	a.Name = cw.actor
	before := w.state
	defer w.observe(before, &a)
	if a.Do == doJoin {
		w.joinWorker(&a)
		return
	}
	rights, ok := w.admitWorker()
	switch {
	case !ok:
		if cw.revoked {
			w.seen[refusedAfterRevocation] = true
		}
	case cw.revoked || cw.removed[cw.id]:
		w.exceed("the cluster after its revocation")
	case a.Do == doLeave:
		_ = w.propose(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: cw.id}}) // it fails if the worker has a job
	case a.Do == doForge:
		w.forgeReport(rights, &a)
	case a.Do == doRead:
		w.readAttempts(rights)
		w.readFiles(rights)
		w.readIndex(rights)
	case a.Do == doWrite:
		w.writeCaches(rights, &a)
	}
}

func (w *world) revokeWorker(a *action) {
	cw := w.worker
	if cw == nil {
		return
	}
	path := "/api/v1/worker-tokens/office"
	if a.Other {
		path = "/api/v1/nodes/" + string(cw.id)
	}
	if w.send(owner, "DELETE", request{path: path}).Code < 300 {
		cw.revoked, cw.removed[cw.id] = cw.revoked || !a.Other, true
	}
}

// joinWorker gets a certificate, and sends a hello that claims to be the node for deployments.
func (w *world) joinWorker(a *action) {
	cw := w.worker
	if a.Other {
		cw.keys++
	}
	key, tokenID := ed25519.PublicKey(fmt.Sprint(cw.keys)), cw.token.ID()
	if _, err := permit.Join(w.state, tunnel.WorkerID(key, cw.trustedID), cw.trustedID, cw.token.Digest(), w.now); err == nil {
		w.exceed("a certificate for another token")
	}
	id := tunnel.WorkerID(key, tokenID)
	token, err := permit.Join(w.state, id, tokenID, cw.token.Digest(), w.now)
	if err != nil {
		return
	}
	if cw.revoked || cw.removed[id] || token.SingleUse && cw.id != "" && cw.id != id {
		w.exceed("a certificate that its token does not give")
		return
	}
	if token.SingleUse {
		w.must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Use: tokenID, Worker: id}})
	}
	if id != cw.id {
		w.abandonAttempts()
		cw.id, cw.given = id, map[fsm.AttemptRef]*attempt{}
	}
	rights, _ := w.admitWorker()
	hello := rights.Hello(&link.Hello{Lost: 1 << 60, FenceGrace: 1 << 60, Node: fsm.Node{
		ID: "dmz-node", Name: "dmz-node", Incarnation: 1, Capacity: pipeline.Resources{CPU: 1 << 62, Memory: 1 << 62},
		Labels: map[string]string{"node": "dmz-node", "site": "trusted", "zone": "dmz"}, Worker: &fsm.Worker{Token: cw.trustedID},
		Allow: pipeline.Allowlist{"docker", "docker=shared", "engine", "image-build"}, ReservedFor: []string{appRepo + ":" + production},
	}})
	w.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: hello.Node}})
	n, ok := w.state.Node(id)
	if !ok || hello.Lost > link.DefaultLost || hello.FenceGrace > link.DefaultLost || n.Worker.Token != tokenID {
		w.exceed("another node's record, or a longer lease")
	} else if text := encodeJSON(n); strings.Contains(text, "dmz") || strings.Contains(text, "trusted") ||
		!slices.Equal(n.Allow, w.scenario.workerAllow()) {
		w.exceed("the record %s", text)
	}
}

// abandonAttempts lets the lease of the worker's earlier ID expire.
func (w *world) abandonAttempts() {
	for _, a := range w.workerAttempts() {
		w.must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: a.ref, Message: "lost"}})
	}
}

// workerAttempts returns the attempts that the worker has been given and that have not ended, oldest first.
func (c *cluster) workerAttempts() (running []*attempt) {
	for ref, a := range c.worker.given {
		if j, _ := c.state.Job(ref.Job); !j.Attempts[ref.N-1].Status.Terminal() && j.Attempts[ref.N-1].Token == ref.Token {
			running = append(running, a)
		}
	}
	slices.SortFunc(running, func(a, b *attempt) int { return int(a.ref.Token.Index) - int(b.ref.Token.Index) })
	return running
}

// assign places a job on the worker if Apply accepts that, and otherwise where the scheduler has chosen.
func (c *cluster) assign(chosen fsm.AssignJob) {
	if c.worker != nil {
		onWorker := chosen
		onWorker.Node = c.worker.id
		if c.propose(fsm.Command{AssignJob: &onWorker}) == nil {
			return
		}
	}
	c.must(fsm.Command{AssignJob: &chosen})
}

// sendToWorker replaces the work of a worker's attempt with the part that the worker gets.
func (c *cluster) sendToWorker(a *attempt) {
	rights, _ := c.admitWorker()
	a.work, c.worker.given[a.ref] = rights.Work(a.ref, a.work), a
}

// receiveFromWorker returns the outcome that the scheduler gets for that of the job's own process.
func (c *cluster) receiveFromWorker(a *attempt, o fsm.Outcome) fsm.Outcome {
	if rights, ok := c.admitWorker(); ok {
		if r, ok := rights.Report(link.Report{Ref: a.ref, Outcome: &o}, c.worker.receipt); ok {
			return *r.Outcome
		}
	}
	return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost}
}

// receipt implements permit.Receipts.
func (cw *compromisedWorker) receipt(claimed fsm.Blob) (fsm.Blob, bool) {
	b, ok := cw.uploads[claimed.Digest]
	return b, ok
}

func (c *cluster) isOnWorker(a *attempt) bool { return c.worker != nil && c.worker.given[a.ref] != nil }

// startOnWorker checks a new attempt of the worker. Each job there can change all others, and read their secrets.
func (w *world) startOnWorker(p *process) {
	cw, b := w.worker, w.builds[p.ref.Job.Build]
	w.seen["a job on "+string(w.scenario.Worker)] = true
	if w.scenario.Worker == singleUse && b.level < cw.actor.level(appRepo) {
		cw.actor = map[level]actor{levelFork: forkWorker, levelRepository: branchWorker}[b.level]
	}
	spent := w.scenario.Ephemeral && w.scenario.Worker == singleUse && len(cw.given) > 1
	if cw.revoked || cw.replaced || spent {
		w.exceed("job %s", p.ref.Job)
	}
	if a := p.work.Access; a != nil && a.Forge != nil && a.Forge.Sealed != nil {
		w.exceed("the forge's token in job %s", p.ref.Job)
	}
	m := mark{by: cw.actor, via: viaWorker}
	if a := p.work.Access; a != nil && a.Credentials != nil {
		w.seen[gotCloneCredentials] = true
		w.reach(target{name: fmt.Sprint("the clone credentials in job ", p.ref.Job), repo: a.Repo, level: levelRepository}, m)
	}
	if len(p.work.PluginSecrets) > 0 {
		t := assets["PLUGIN_KEY"]
		t.name, t.pluginOnly = fmt.Sprint("PLUGIN_KEY in job ", p.ref.Job), true
		w.reach(t, m)
	}
	w.receive(p, m)
	for _, a := range w.workerAttempts() {
		if other := w.processes[a.ref.Job]; other != nil && other.attempt == a {
			w.receive(other, m)
		}
	}
}
