package outcomes

// This file has the parts of the trust model that need a GitHub App.

import (
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/webhooksig"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

const rerunRoute = "POST /hooks/github-app"

// addApp connects the forge through an App, and lets the actors re-run the checks of a finished push to main.
func (g *generator) addApp(s *trustScenario, cast []actor) {
	s.App, s.Forge = true, ""
	actions := []action{{Do: doPush, Name: owner}, {Do: doRun, Name: owner}}
	for range 3 {
		a := action{Do: rerunRoute, Name: pick(g, pusher, pick(g, actors...)), Nth: g.IntN(6), Other: g.chance(0.3)}
		g.fillArguments(&a, cast)
		actions = append(actions, a)
	}
	g.overwrite(s, actions...)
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
