package outcomes

// This file has the parts of the trust model that need a GitHub App.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/webhooksig"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/link"
)

const rerunRoute = "POST /hooks/github-app"

// The assets for a job's token of appRepo.
const readToken, writeToken = "read-token", "write-token"

// addApp connects the forge through an App. The actors ask for tokens, try to raise the ceiling, and re-run the checks
// of main.
func (g *generator) addApp(s *trustScenario, cast []actor) {
	s.App, s.Forge = true, ""
	if !slices.Contains(s.Main, "token") {
		s.Main = append(s.Main, "token")
	}
	actions := []action{{Do: doPush, Name: owner}, {Do: doRun, Name: owner}}
	for range 6 {
		a := action{Name: pick(g, pusher, repoAdmin, pick(g, actors...)), Nth: g.IntN(6), Other: g.chance(0.3)}
		a.Do = pick(g, rerunRoute, rerunRoute, doPush, doPullRequest, apiRoute("PUT /settings/{name}"))
		if a.Name == owner && a.Do == apiRoute("PUT /settings/{name}") { // the owner may raise the ceiling
			a.Name = repoAdmin
		}
		g.fillArguments(&a, cast)
		a.Wants, a.Change = []string{"token"}, "token-permissions"
		actions = append(actions, a)
	}
	g.overwrite(s, append(actions, action{Do: doRun, Name: owner})...)
}

// tokenAssets returns the assets that a job can use with its token. A token for another repository is a violation.
func (w *world) tokenAssets(j *fsm.Job, work *link.Work) []string {
	if !work.ForgeToken {
		return nil
	}
	b, _ := w.state.Build(j.ID.Build)
	switch token := w.state.JobGrant(b, j).ForgeToken; {
	case token.Path != j.Repo:
		t := target{name: fmt.Sprintf("a token for %s in job %s", token.Path, j.ID), repo: token.Path, level: levelRepository}
		w.reach(t, mark{by: stranger, via: viaCode})
	case j.Repo == appRepo && token.Permissions.Of("contents") == credential.Write:
		return []string{readToken, writeToken}
	case j.Repo == appRepo:
		return []string{readToken}
	}
	return nil
}

// rerunCheck sends the event for the re-run of a check that names any job, or with a.Other of all checks of its commit.
// GitHub signs the event of a user who can push to the repository, and of a job's token. Others sign with the secret
// of their own webhook.
func (w *world) rerunCheck(a *action) request {
	j := w.nthJob(a, func(j *fsm.Job) bool { return j.Status.Terminal() })
	if j == nil || !w.scenario.App {
		return request{body: "{}"}
	}
	b, _ := w.state.Build(j.ID.Build)
	event, login, id := "check_run", string(a.Name), j.ID.String()
	if a.Other {
		event = "check_suite"
	}
	if a.Input {
		id = fmt.Sprint(b.ID)
	}
	secret := webhooksig.AppSecret(w.forge.App.Key())
	switch {
	case a.Name.level(a.repo()) >= levelRepository:
	case a.Claim:
		login = forgetest.AppLogin
	default:
		secret = webhookSecret(otherRepo)
	}
	r := delivery{forge: "github", event: event, body: object{
		"action": "rerequested", event: object{"head_sha": b.Commit.SHA, "external_id": id},
		"repository": object{"full_name": a.repo()}, "sender": object{"login": login},
	}}.signed(secret)
	return request{body: r.body, header: r.header, accepted: func() {
		if !a.Other {
			w.reach(w.builds[b.ID].target, a.mark(viaRetry))
		}
	}}
}
