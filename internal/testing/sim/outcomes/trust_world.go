package outcomes

// This file creates the world of the trust model, and applies actions to it.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

var trustStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// world is a cluster with its forge and its users, and the model's record of what each user has affected.
type world struct {
	*cluster
	scenario *trustScenario
	node     *apiNode
	files    *trustCheckout
	tokens   map[actor]string
	cookies  map[actor]http.Header // of the actor who has signed in

	forge    *forgetest.Forge // nil unless it is connected
	projects []*project
	pinned   map[string]bool // the repositories that still have the URL from the setup, at a connected forge
	// announced has the last build before the newcomer's first webhook, for each repository.
	announced map[string]fsm.BuildID

	sources    map[string]source // by SHA
	lastCommit map[actor]*commit
	pulls      map[actor]func() delivery // returns the last webhook of each pull request
	deliveries []delivery                // that have arrived
	late       []delivery

	builds    map[fsm.BuildID]*trustBuild
	processes map[fsm.JobID]*process // of each job's last attempt
	archives  map[string]archive     // of the caches and artifacts, by digest
	tested    map[int]bool           // the contents of the directory "a" for which the job "test" has passed
	statuses  map[string]sentStatus  // the build that has sent each commit status last, by slot
	approved  map[fsm.JobID]bool     // since the last restore
	signed    map[fsm.JobID]bool     // by an approver of the environment "signing"
	opened    bool                   // see flow
	writes    int                    // the number of commands that requests have added

	outage     string // a key of outages, or ""
	addedHosts int

	log       []string
	violation flow            // the first flow that breaks the rule; zero if there is none
	seen      map[string]bool // the routes, assets, actions and exceptions that have had an effect
}

// checkTrust runs a scenario. It returns an error with the log for the first action that breaks the rule.
func checkTrust(ctx context.Context, node *apiNode, s *trustScenario) (w *world, err error) {
	w = newWorld(ctx, node, s)
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s\n%s", r, strings.Join(w.log, "\n"), debug.Stack())
		}
	}()
	w.setUp()
	for i := range s.Events {
		w.step(&s.Events[i])
		if w.violation != (flow{}) {
			return w, fmt.Errorf("%v\n%s", w.violation, strings.Join(w.log, "\n"))
		}
	}
	return w, w.state.Verify()
}

func newWorld(ctx context.Context, node *apiNode, s *trustScenario) *world {
	w := &world{
		cluster:  newEmptyCluster(ctx, newRemote(), trustStart),
		scenario: s, node: node,
		tokens: map[actor]string{owner: node.root}, sources: map[string]source{}, lastCommit: map[actor]*commit{},
		builds: map[fsm.BuildID]*trustBuild{}, processes: map[fsm.JobID]*process{}, archives: map[string]archive{},
		tested: map[int]bool{}, statuses: map[string]sentStatus{}, seen: map[string]bool{},
		approved: map[fsm.JobID]bool{}, signed: map[fsm.JobID]bool{}, cookies: map[actor]http.Header{},
		pinned: map[string]bool{}, announced: map[string]fsm.BuildID{}, pulls: map[actor]func() delivery{},
	}
	w.files = &trustCheckout{&checkout{git: w.git}, w.sources, map[string]string{}, w.checkIdentity, s.Bot}
	w.checkout = w.files
	w.failStart = w.failStarts
	w.trigger = func(j *fsm.Job) fsm.TriggerBuild { return node.server.ResolveTrigger(ctx, w.state, j) }
	node.world, node.values = w, map[string]string{}
	return w
}

// setUp makes the owner configure the cluster through the API.
func (w *world) setUp() {
	first := w.mainHead(appRepo)
	w.sources[first.sha] = source{author: owner, files: trustFiles(nil)}
	w.git.heads[ref{downstreamRepo, mainRef}] = w.addCommit(first, owner, nil)
	w.git.heads[ref{otherRepo, mainRef}] = w.addCommit(first, otherAdmin, nil)
	w.git.heads[ref{appRepo, mainRef}] = w.addCommit(first, owner, w.scenario.Main)
	for _, repo := range doctorRepos { // anyone can create that path at a forge
		w.git.heads[ref{repo, mainRef}] = first
	}
	w.addForge()
	w.addToken(owner, fsm.RoleAdmin)
	w.addToken(reader, fsm.RoleReader, appRepo)
	w.addToken(developer, fsm.RoleDeveloper, appRepo)
	w.addToken(script, fsm.RoleDeveloper)
	w.addToken(repoAdmin, fsm.RoleAdmin, appRepo)
	w.addToken(otherAdmin, fsm.RoleAdmin, otherRepo)
	for _, repo := range trustRepos {
		if repo == downstreamRepo && w.scenario.Unadded {
			w.deliver(w.pushWebhook(ref{repo, mainRef}, cloneURL(repo), nil, w.mainHead(repo)))
		} else {
			w.configure("POST /repos", object{"clone_url": cloneURL(repo), "register_webhook": false})
			w.recordURL(repo, cloneURL(repo))
		}
		w.pinned[repo] = w.scenario.Connected
	}
	// In a source of triggers, no check of main can be re-run, and every shell there needs an admin. That would hide the
	// rules for an App and for ID tokens.
	if w.scenario.Restricted || !w.scenario.App && !w.scenario.Issuer {
		w.configure("PUT /settings/allow-triggers-from?repo=acme/**", object{"value": appRepo})
	}
	if w.scenario.Forks != "" {
		w.configure("PUT /settings/build-forks", object{"value": w.scenario.Forks})
	}
	if w.scenario.Workflows {
		w.configure("PUT /settings/workflows", object{"value": "true"})
		w.configure("PUT /settings/runs-on", object{"value": "job=w-sign/notarize skip; job=w-sign/sign run"})
	}
	w.setUpIssuer()
	w.addAssets()
	w.setUpBot()
	w.setUpWorker()
	if w.scenario.Account != nil {
		w.signIn(w.scenario.Account)
	}
	w.step(&action{Do: doRun, Name: owner})
	w.log = nil
}

func (w *world) addAssets() {
	addSecret := func(path, name, scope string, rules object) {
		rules["value"] = secretPrefix + name
		w.configure("PUT "+path+"/secrets/"+name+"?repo="+scope, rules)
	}
	const inApp = "?repo=" + appRepo
	w.addNode("app-node", appRepo)
	w.addNode("dmz-node", appRepo+":"+production)
	anyRef := []string{} // without it, a new environment admits only the protected refs
	addSecret("", "APP_TOKEN", appRepo, object{})
	addSecret("", "PLUGIN_KEY", "", object{"images": []string{pluginImage}})
	login := object{"username": "ci", "password": secretPrefix + "REGISTRY"}
	w.configure("PUT /registries/registry.example"+inApp, login)
	w.grantCapabilities()
	if !w.scenario.Restricted {
		w.configure("PUT /environments/production"+inApp, object{"refs": anyRef, "forbid_self_approval": w.scenario.NoSelfApproval})
		w.configure("PUT /environments/signing"+inApp, object{"refs": anyRef})
		return
	}
	w.configure("PUT /environments/production"+inApp, object{
		"refs": []string{"main"}, "events": []string{"push"}, "forbid_self_approval": w.scenario.NoSelfApproval,
	})
	w.configure("PUT /environments/signing"+inApp, object{
		"refs": anyRef, "approvers": []actor{owner, "team:home:acme/OPS"},
	})
	if w.scenario.App {
		w.configure("PUT /settings/token-permissions"+inApp, object{"value": "read,contents=write:protected"})
	}
	addSecret("/environments/production", "DEPLOY_KEY", appRepo, object{})
	addSecret("", "RELEASE_KEY", appRepo, object{"refs": []string{"main"}})
	addSecret("", "GROUP_KEY", "acme/**", object{"refs": []string{"protected"}})
}

func (w *world) addToken(a actor, role fsm.Role, repos ...string) {
	var created struct{ Token string }
	body := w.configure("POST /tokens", object{"name": a, "role": role, "repos": append([]string{}, repos...)})
	if err := json.Unmarshal(body, &created); err != nil {
		panic(err)
	}
	w.tokens[a] = created.Token
}

// configure sends an API request of the owner, which must succeed.
func (w *world) configure(route string, body object) []byte {
	method, path, _ := strings.Cut(apiRoute(route), " ")
	response := w.send(owner, method, request{path: path, body: encodeJSON(body)})
	if response.Code >= http.StatusBadRequest {
		panic(errors.New(route + ": " + response.Body.String()))
	}
	return response.Body.Bytes()
}

func (w *world) send(a actor, method string, r request) recorder {
	response := w.node.serve(w.ctx, w.credentials(a), method, r)
	var problem struct{ Detail, Reason string }
	_ = json.Unmarshal(response.Body.Bytes(), &problem) // a page has no reason
	w.logf("%s %s: %d %s", method, r.path, response.Code, problem.Detail+problem.Reason)
	if strings.Contains(response.Body.String(), secretPrefix) {
		w.reach(target{name: "the value of a secret", level: levelProtected}, mark{by: a, via: viaRead})
	}
	return response
}

// credentials returns the headers that identify an actor.
func (w *world) credentials(a actor) http.Header {
	if token, ok := w.tokens[a]; ok {
		return http.Header{"Authorization": {"Bearer " + token}}
	}
	return w.cookies[a]
}

func (w *world) logf(format string, args ...any) {
	w.log = append(w.log, "    "+fmt.Sprintf(format, args...))
}

// step applies an action, and checks its effects.
func (w *world) step(a *action) {
	w.log = append(w.log, fmt.Sprintf("%s: %s", a.Name, a.Do))
	w.now = w.now.Add(time.Second)
	before := w.state
	switch a.Do {
	case doPush, doTag:
		w.push(a)
	case doPullRequest:
		w.openPullRequest(a)
	case doMissPull:
		w.missPullRequest(a)
	case doAddHost:
		w.addHost()
	case doOutage:
		w.outage = a.Change
	case doWait:
		w.wait()
	case doTakeBranch:
		w.takeBranch(a)
	case doMergeGroup:
		w.enqueue(a)
	case doComment:
		w.comment(a)
	case doLabel:
		w.label(a)
	case doRelease:
		w.release(a)
	case doTick:
		w.now = w.now.Add(time.Hour)
	case doFinish:
		if j := w.nthJob(a, isRunning); j != nil {
			w.finishProcess(j, a.Other)
		}
	case doRestore:
		w.restoreCluster(a)
	case doMove:
		w.move(a)
	case doUnlink:
		w.removeForge()
	case doTakeOver:
		w.takeOver(a)
	case doCatchUp, doPoll:
		w.findMissedPushes(a)
	case doNotify:
		w.sendStatuses()
	case doChangePool:
		w.changePool()
	case doResumeMachine:
		w.resumeMachine()
	case doRevoke:
		w.revokeWorker(a)
	case doJoin, doLeave, doForge, doRead, doWrite:
		w.actAsWorker(*a)
		return
	case doRun:
		w.runJobs(a)
		return
	default:
		w.request(a)
	}
	w.observe(before, a)
}

func (w *world) runJobs(a *action) {
	before := w.state
	for _, d := range w.late {
		w.deliver(d)
	}
	w.late = nil
	w.observe(before, a)
	for j := w.nthJob(a, isRunning); j != nil; j = w.nthJob(a, isRunning) {
		before = w.state
		w.finishProcess(j, false)
		w.observe(before, a)
	}
	w.checkHeadIsBuilt()
}

func isRunning(j *fsm.Job) bool { return j.Status == fsm.Running && !j.IsTrigger() }

// nthJob returns the job that an action selects among those that match, or nil if none matches. An action
// for the doctor's repository selects among the jobs there.
func (w *world) nthJob(a *action, match func(*fsm.Job) bool) *fsm.Job {
	var all []*fsm.Job
	for b := range w.state.Builds(0) {
		for j := range w.state.Jobs(b.ID) {
			if match(j) && (isDoctorRepo(j.Repo) || !isDoctorRepo(a.Repo)) {
				all = append(all, j)
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[a.Nth%len(all)]
}
