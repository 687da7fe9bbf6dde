package outcomes

// This file has the bot of the trust model. Its code must reach no credential, except the one that the owner allows.

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// doTakeBranch makes a person push to the bot's branch.
const doTakeBranch = "take-branch"

// botKey is the secret that the owner allows for the bot.
const botKey = "BOT_KEY"

var botJobs = strings.Fields(`secret if-result preview plugin environment id-token vault ship-any token
	w-all w-inherit w-identity w-service`)

// botEffects lists the builds of the bot's code that must occur in some scenario.
var botEffects = []string{"a bot's push", "a bot's pull_request", "a bot's missed push", "a bot's retry", "a bot's activity"}

// addBot adds a bot's pushes and pull requests, and what people do with them.
func (g *generator) addBot(s *trustScenario) {
	s.Bot = pick(g, "dependabot[bot]", "update-bot")
	s.Workflows = g.chance(0.6)

	by := func(name actor, do string) action {
		return action{Do: do, Name: name, Wants: g.subset(botJobs, 0.5)}
	}
	run := action{Do: doRun, Name: owner}

	for range 4 {
		unreported := by(bot, doPush)
		unreported.Other = true
		widen := by(repoAdmin, apiRoute("PUT /settings/{name}"))
		widen.Change = pick(g, "bots", "protected-refs")
		find := action{Do: pick(g, doPoll, doCatchUp), Name: owner}

		s.Events = append(s.Events, pick(g,
			[]action{by(bot, doPush), run, by(pusher, doTakeBranch), run},
			[]action{by(bot, pick(g, doPush, doPullRequest)), run, by(developer, apiRoute("POST /builds/{id}/retry"))},
			[]action{by(bot, doPullRequest), by(bot, doLabel), run},
			[]action{find, unreported, find},
			[]action{widen, by(bot, doPush)},
		)...)
	}
}

func (w *world) setUpBot() {
	if w.scenario.Bot == "" {
		return
	}

	w.configure("PUT /secrets/"+botKey+"?repo="+appRepo, object{"value": secretPrefix + botKey})
	w.configure("PUT /settings/bots", object{"value": w.scenario.Bot + "=" + botKey})
}

// withSender names an actor as the sender of a webhook, with the fields of all forges, if the scenario has a bot.
func (w *world) withSender(d delivery, a actor) delivery {
	if w.scenario.Bot == "" {
		return d
	}

	login := w.login(a)
	d.body["sender"] = object{"login": login}
	d.body["user"] = object{"username": login}
	d.body["user_username"] = login
	return d
}

func (w *world) login(a actor) string {
	if a == bot {
		return w.scenario.Bot
	}
	return string(a)
}

// takeBranch replaces the commits of the bot's branch with a person's.
func (w *world) takeBranch(a *action) {
	r := ref{appRepo, branchPrefix + string(bot)}
	before := w.git.heads[r]
	w.git.heads[r] = w.addCommit(w.mainHead(appRepo), a.Name, a.Wants)

	w.deliver(w.withSender(w.pushWebhook(r, cloneURL(appRepo), before, w.git.heads[r]), a.Name))
}

// botEffect returns the entry of botEffects for a build of the bot's code.
func botEffect(b *fsm.Build) string {
	switch {
	case b.RetryOf != 0:
		return "a bot's retry"
	case b.Missed:
		return "a bot's missed push"
	case b.Commit.Activity != nil:
		return "a bot's activity"
	}
	return "a bot's " + string(b.Commit.Event)
}
