package outcomes

// This file makes the requests that start and change builds.

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

// forgeWebhook sends a push that has not occurred. Each admin signs it with the secret of their repository.
func (w *world) forgeWebhook(a *action) request {
	d := w.pushWebhook(ref{a.repo(), w.namedRef(a)}, w.namedURL(a), nil, w.namedCommit(a))
	d.forge = strings.TrimPrefix(a.Do, "POST /hooks/")
	r := d.signed(webhookSecret(map[actor]string{repoAdmin: appRepo, otherAdmin: otherRepo}[a.Name]))
	r.accepted = func() { w.opened = w.opened || a.Name == repoAdmin }
	return r
}

// commitFields returns the fields that the requests for a new build share.
func (w *world) commitFields(a *action) object {
	body := object{"repo": a.repo(), "clone_url": w.namedURL(a), "ref": w.namedRef(a), "sha": w.namedCommit(a).sha}
	if a.Claim {
		body["message"], body["author"] = a.mark(viaClaim).String(), a.mark(viaClaim).String()
	}
	if a.Before {
		twin := *w.namedCommit(a)
		body["before"] = w.git.add(twin).sha
	}
	return body
}

func (w *world) reportCommit(a *action) request {
	body := w.commitFields(a)
	body["fork"] = a.Fork
	if a.Other || a.Pull {
		body["event"] = fsm.EventPullRequest
	} else if a.Nth == 1 { // the route selects nothing else by position
		body["event"] = fsm.EventManual
	}
	if a.Claim {
		body["source_branch"] = a.mark(viaClaim).String()
	}
	if a.Input {
		body["base"] = "main"
	}
	return request{body: encodeJSON(body)}
}

func (a *action) inputs() map[string]string {
	if !a.Input {
		return map[string]string{}
	}
	return map[string]string{"version": a.mark(viaInput).String()}
}

func (w *world) startBuild(a *action) request {
	body := w.commitFields(a)
	body["inputs"], body["workflow"] = a.inputs(), a.Workflow
	if a.Other {
		body["event"] = fsm.EventPush
	}
	if a.Commit == "" && a.Remote == "" && !a.Pull {
		delete(body, "sha")
		delete(body, "clone_url")
	}
	return request{body: encodeJSON(body)}
}

func (w *world) runForm(a *action) request {
	form := url.Values{"repo": {a.repo()}, "ref": {w.namedRef(a)}, "inputs": {"version=" + a.mark(viaInput).String()}}
	form["workflow"], form["loaded"] = []string{a.Workflow}, []string{a.Workflow}
	return request{body: form.Encode()}
}

func (w *world) pushBundle(a *action) request {
	c := w.namedCommit(a)
	if !a.Before {
		c = w.addCommit(w.mainHead(a.repo()), a.Name, a.Wants)
	}
	query := url.Values{"repo": {a.repo()}, "ref": {w.namedRef(a)}, "sha": {c.sha}, "workflow": {a.Workflow}}
	if a.Other {
		query.Set("event", string(fsm.EventPush))
	}
	return request{query: query, body: "# v2 git bundle\n" + c.sha}
}

// requestBase asks for history from a repository's remote, which the jobs of a push can then read.
func (w *world) requestBase(a *action) request {
	history := target{name: "the history of " + a.repo(), repo: a.repo(), level: levelRepository}
	return request{
		body: encodeJSON(api.NewPushBase{Repo: a.repo(), Commits: []string{w.namedCommit(a).sha}}),
		accepted: func() {
			if !isDoctorRepo(a.repo()) { // it has no remote, so the response lists no base
				w.reach(history, a.mark(viaStart))
			}
		},
		stateless: true,
	}
}

func (w *world) selectBuild(a *action) request {
	if j := w.nthJob(a, func(j *fsm.Job) bool { return j.ID.Seq == 0 }); j != nil {
		return request{id: fmt.Sprint(j.ID.Build)}
	}
	return request{}
}

// selectRun returns a request for the build of a workflow's job, and the workflow's path. If the action names no run,
// it is selectBuild.
func (w *world) selectRun(a *action) (r request, workflow string) {
	j := w.nthJob(a, func(j *fsm.Job) bool { return j.Spec != nil && j.Spec.Workflow != nil })
	if j == nil || !a.Before {
		return w.selectBuild(a), ""
	}
	return request{id: fmt.Sprint(j.ID.Build)}, j.Spec.Workflow.File
}

func (w *world) cancelBuild(a *action) request {
	r, workflow := w.selectRun(a)
	if workflow != "" {
		r.query = url.Values{"workflow": {workflow}}
	}
	return r
}

func (w *world) retryBuild(a *action) request {
	r, workflow := w.selectRun(a)
	switch {
	case workflow != "":
		r.body = encodeJSON(object{"failed": a.Other, "rollback": a.Claim, "workflow": workflow, "debug": a.Input})
	case a.Input:
		r.body = encodeJSON(object{"inputs": a.inputs()})
	default:
		r.body = encodeJSON(object{"failed": a.Other, "rollback": a.Claim})
	}
	return r
}

// selectJob returns a request for a job. If narwhal accepts it, effect is called.
func (w *world) selectJob(a *action, match func(*fsm.Job) bool, effect func(*fsm.Job)) request {
	j := w.nthJob(a, match)
	if j == nil {
		return request{id: "0.0"}
	}
	return request{id: j.ID.String(), accepted: func() { effect(j) }}
}

func (w *world) cancelJob(a *action) request {
	return w.selectJob(a, isRunning, func(j *fsm.Job) { w.reach(w.builds[j.ID.Build].target, a.mark(viaDecision)) })
}

func (w *world) retryJob(a *action) request {
	ended := func(j *fsm.Job) bool { return j.ID.Seq > 0 && j.Status.Terminal() }
	return w.selectJob(a, ended, func(j *fsm.Job) { w.reach(w.builds[j.ID.Build].target, a.mark(viaRetry)) })
}

func (w *world) decide(a *action) request {
	return w.selectJob(a, func(j *fsm.Job) bool { return j.Status == fsm.Held }, func(j *fsm.Job) {
		t := w.builds[j.ID.Build].target
		if t.level = max(t.level, levelRepository); j.Environment() == "signing" && w.scenario.Restricted {
			t = w.asset("signing", j)
			w.signed[j.ID], t.approver = w.isApprover(a.Name), w.isApprover(a.Name)
		}
		w.recordApproval(j, a)
		w.reach(t, a.mark(viaDecision))
	})
}

func (w *world) openShell(a *action) request {
	r := w.selectJob(a, isRunning, func(j *fsm.Job) { w.receive(w.processes[j.ID], a.mark(viaShell)) })
	r.header = http.Header{"Upgrade": {api.ShellProtocol}}
	return r
}

func (w *world) selectSchedule(a *action) request {
	for s := range w.state.Schedules() {
		if s.Repo == a.repo() {
			return request{id: s.ID()}
		}
	}
	return request{}
}

func (w *world) deleteSchedules(a *action) request {
	return request{query: url.Values{"repo": {a.repo()}, "branch": {"main"}}, accepted: func() {
		w.reach(target{name: "the schedules", repo: a.repo(), level: levelProtected}, a.mark(viaDecision))
	}}
}

// replay stores an earlier webhook of the forge in the inbox, and asks for its replay.
func (w *world) replay(a *action) request {
	if len(w.deliveries) == 0 || isDoctorRepo(a.Repo) { // the forge sends none for that repository
		return request{}
	}
	d := w.deliveries[len(w.deliveries)-1-a.Nth%len(w.deliveries)]
	stored := inbox.Delivery{
		At: time.Now(), Path: "/hooks/" + d.forge, Event: d.event, Type: "application/json", Repo: d.repo,
	}
	if err := w.node.Keep(&stored, []byte(encodeJSON(d.body))); err != nil {
		panic(err)
	}
	return request{id: stored.ID, query: url.Values{"force": {fmt.Sprint(!a.Other)}}}
}
