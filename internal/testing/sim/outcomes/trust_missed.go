package outcomes

// This file has the pull requests whose webhooks are missed. The real catch-up finds them at the connected forge.

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node/pullrequests"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// doMissPull is doPullRequest without a webhook, followed by catch-up. The bot pushes to the pull request of Ref, if that
// is set, and with Claim its commit has a person's name. With Other, catch-up also checks the branches.
const doMissPull = "missed-pull-request"

// missedEffects lists the builds that must occur in some scenario.
var missedEffects = []string{
	"a missed pull_request of forker", "a missed pull_request of reader", "a missed pull_request of pusher",
	"a missed pull_request of bot", "a missed push of pusher", "a missed push of bot",
}

// addMissedPulls replaces the later actions with missed pull requests, and what people do with them.
func (g *generator) addMissedPulls(s *trustScenario) {
	s.Connected = true
	s.Bot = pick(g, "dependabot[bot]", "update-bot")
	s.Forks = pick(g, s.Forks, "true")
	s.Workflows = g.chance(0.3)
	s.Events = s.Events[:1]

	for range 4 {
		missed := action{Do: doMissPull, Name: pick(g, forker, reader, pusher, bot, bot), Other: g.chance(0.3)}
		missed.Wants = g.subset(botJobs, 0.4)
		if missed.Name == bot {
			missed.Ref = pick(g, bot, pusher, pusher)
			missed.Claim = g.chance(0.7)
		}

		author := cmp.Or(missed.Ref, missed.Name)
		if g.chance(0.4) {
			s.Events = append(s.Events, action{Do: doPullRequest, Name: author})
		}
		s.Events = append(s.Events, missed, action{Do: doRun, Name: owner}, pick(g,
			action{Do: doLabel, Name: author}, action{Do: apiRoute("POST /builds/{id}/retry"), Name: developer}))
	}
}

func (w *world) missPullRequest(a *action) {
	if w.forge == nil || a.Name.level(appRepo) == levelNone || a.Name == bot && w.scenario.Bot == "" {
		return
	}

	w.forge.SetPullRequests()
	w.catchUp(a) // the first listing builds nothing

	author := cmp.Or(a.Ref, a.Name)
	from, head := w.pushToPullRequest(a, author)
	pull := forgetest.PullRequest{
		Project: appRepo, Source: appRepo, Number: pullNumber(author), Branch: cmp.Or(from.branch(), from.name),
		Base: "main", SHA: head.sha, Author: w.login(author), CommitAuthor: w.login(a.Name),
	}
	if from.repo != appRepo {
		pull.Source = w.projects[0].path
	}
	if a.Claim {
		pull.CommitAuthor = string(pusher)
		w.sources[head.sha] = source{author: a.Name, files: w.sources[head.sha].files, hasOtherName: true}
	}

	w.forge.SetPullRequests(pull)
	w.catchUp(a)
}

func (w *world) catchUp(a *action) {
	r, _ := w.state.Repo(appRepo)
	if _, err := w.pullWatcher().Check(w.ctx, w.state, r); err != nil {
		panic(err)
	}

	if a.Other {
		w.findMissedPushes(a)
	}
}

func (w *world) pullWatcher() *pullrequests.Watcher {
	return &pullrequests.Watcher{
		Watch: w.node.Watch, Propose: w.node.Propose, Client: w.node.clients.Client, Parse: w.node.replays.ParseCommit,
		CheckIdentity: func(_ context.Context, repo string) error { return w.checkIdentity(repo) },
		LastBuilt:     w.lastBuilt, Log: slog.New(slog.DiscardHandler),
	}
}

func (w *world) lastBuilt(repo, ref string) (fsm.Commit, bool) {
	for b := range w.state.Builds(0) {
		if b.IsPush() && b.Commit.Repo == repo && b.Commit.Ref == ref {
			return b.Commit, true
		}
	}
	return fsm.Commit{}, false
}

// checkMissedSecrets checks that a person's job gets its secret although the webhook was missed.
func (w *world) checkMissedSecrets(j *fsm.Job, a *attempt) {
	b, _ := w.state.Build(j.ID.Build)
	isPersons := b.Missed && b.Commit.Ref == w.pullRef(pusher) && w.builds[b.ID].author == pusher

	if isPersons && w.scenario.Bot != "" && j.Name == "secret" && a.work.Secrets["APP_TOKEN"] == nil {
		t := target{name: fmt.Sprintf("job %s of a person, which lacks its secret", j.ID), level: levelProtected}
		w.reach(t, mark{by: bot, via: viaRules})
	}
}
