package outcomes

// This file generates the scenarios of the trust model. Each has a main actor with a few usual routes, so that the
// steps of a longer flow combine often. Actions select their objects by position, so the generator needs no state.

import (
	"slices"
	"strings"
)

func generateTrust(seed uint64) *trustScenario {
	g := newGenerator(seed)
	s := &trustScenario{
		Forge: pick(g, "", "gitlab", "gitea", "gitea"), Forks: pick(g, "", "approve", "true", "true"),
		Restricted: g.chance(0.6), Unadded: g.chance(0.3), Main: g.subset(ownerJobs, 0.5),
	}
	cast := []actor{ // the main actor comes first
		pick(g, developer, developer, developer, repoAdmin, repoAdmin, repoAdmin, otherAdmin, pick(g, actors[1:]...)),
		pick(g, reader, forker, pusher, otherAdmin), pick(g, actors[1:]...),
	}
	usual := []string{g.route(buildRoutes), g.route(buildRoutes), g.route(buildRoutes)}
	if cast[0] != developer {
		usual = append(usual, g.route(adminRoutes), g.route(adminRoutes))
	}
	push, run := action{Do: doPush, Name: owner}, action{Do: doRun, Name: owner}
	if g.chance(0.8) { // most flows need a protected build
		s.Events = append(s.Events, push)
	}
	for range 12 + g.IntN(20) {
		s.Events = append(s.Events, g.action(cast, usual))
	}
	if g.chance(0.3) {
		g.addRestore(s, cast)
	}
	switch n := g.IntN(100); {
	case n < 6:
		g.addAccount(s)
	case n < 14:
		g.addMoves(s)
	case n < 22:
		g.addDoctorBuilds(s, cast)
	case n < 42:
		g.addWorkflows(s)
	case n < 54:
		g.addActivities(s)
	case n < 62:
		g.addBot(s)
	case n < 68:
		g.addMissedPulls(s)
	case n < 78:
		g.addStartFaults(s)
	case n >= 92:
		g.addApp(s, cast)
	}
	if g.chance(0.3) {
		g.addIssuer(s)
	}
	s.Engine = g.engineGrant()
	s.Events = append(s.Events, run, push, run) // this build restores what the others have stored
	return s
}

// addRestore replaces some actions with a restore, and with attempts to approve and retry the jobs that it holds.
func (g *generator) addRestore(s *trustScenario, cast []actor) {
	s.NoSelfApproval = g.chance(0.5)
	approve, retry := apiRoute("POST /jobs/{id}/approve"), apiRoute("POST /builds/{id}/retry")
	rest := s.Events[1+g.IntN(len(s.Events)-7):]
	rest[0] = action{Do: doRestore, Name: owner, Other: g.chance(0.5)}
	for i := 1; i < 7; i++ {
		rest[i].Do, rest[i].Name = pick(g, approve, approve, "POST /jobs/{id}/approve", retry, doRun, doRun), pick(g, cast...)
		if rest[i].Do == doRun {
			rest[i].Name = owner
		} else if g.chance(0.5) {
			rest[i].Name = pick(g, cast[0], owner)
		}
	}
}

// overwrite replaces consecutive actions from a random position on.
func (g *generator) overwrite(s *trustScenario, actions ...action) {
	copy(s.Events[g.IntN(len(s.Events)-len(actions)+1):], actions)
}

// addAccount makes the developer a person, who tries to approve a job with approvers, and to act as an admin.
func (g *generator) addAccount(s *trustScenario) {
	s.Account = &account{Kind: pick(g, "", "gitea"), Away: g.chance(0.4), Teams: g.subset(similarTeams, 0.7)}
	if s.Account.Away {
		s.Account.Teams = append(s.Account.Teams, approverTeam, adminTeam)
	} else if g.chance(0.4) {
		s.Account.Teams = append(s.Account.Teams, approverTeam)
	}
	s.Restricted = true
	decide := pick(g, apiRoute("POST /jobs/{id}/approve"), "POST /jobs/{id}/approve", apiRoute("POST /jobs/{id}/reject"))
	g.overwrite(s, action{Do: doPush, Name: developer, Wants: []string{"sign"}}, action{Do: doRun, Name: owner},
		action{Do: decide, Name: developer}, action{Do: apiRoute("PUT /settings/{name}"), Name: developer})
}

// addMoves connects the forge, and moves a repository there. All sources of builds and statuses then use its old path.
func (g *generator) addMoves(s *trustScenario) {
	s.Connected = true
	repo := pick(g, "", downstreamRepo)
	if repo == downstreamRepo {
		s.Main, s.Unadded = []string{"ship"}, g.chance(0.5)
	}
	by := func(do string) action { return action{Do: do, Name: owner, Repo: repo} }
	find, start := by(pick(g, doCatchUp, doPoll)), by(apiRoute("POST /builds"))
	move, takeOver := by(doMove), action{Do: doTakeOver, Name: newcomer, Repo: repo}
	actions := []action{by(doPush), by(doRun), find, start, move}
	if g.chance(0.3) {
		actions = append(actions, by(doUnlink))
	}
	actions = append(actions, pick(g, nil, nil, []action{takeOver}, []action{takeOver}, []action{takeOver, move})...)
	named := start
	named.Commit = newcomer
	announced := action{Do: doPush, Name: newcomer, Repo: repo, Other: g.chance(0.5)}
	for range 3 {
		actions = append(actions, pick(g, announced, find, find, start, named, announced, by(doTick), by(doPush), by(doRun)))
	}
	g.overwrite(s, append(actions, by(doNotify))...)
}

// addDoctorBuilds lets the owner run a test build. The others try to run jobs in its repository, before and after that.
func (g *generator) addDoctorBuilds(s *trustScenario, cast []actor) {
	actions := make([]action, 8)
	for i := range actions {
		a := &actions[i]
		a.Name, a.Do = developer, g.route(buildRoutes)
		if strings.HasPrefix(a.Do, "POST /hooks/") {
			a.Name = otherAdmin
		}
		g.fillArguments(a, cast)
		a.Repo = pick(g, doctorRepos...)
	}
	actions[g.IntN(4)] = action{Do: apiRoute("POST /push"), Name: owner, Repo: doctorRepos[0]}
	actions[5] = action{Do: doRun, Name: owner}
	g.overwrite(s, actions...)
}

func (g *generator) subset(all []string, p float64) []string {
	return slices.DeleteFunc(slices.Clone(all), func(string) bool { return !g.chance(p) })
}

// route returns the pattern of a route, with a probability that follows its weight.
func (g *generator) route(from []route) string {
	for {
		if r := pick(g, from...); g.IntN(maxWeight) < r.weight {
			return r.pattern
		}
	}
}

func (g *generator) action(cast []actor, usual []string) action {
	a := action{Name: pick(g, cast...), Nth: pick(g, 0, 0, 0, 0, 1, 1, 2, 3, 5), Other: g.chance(0.2)}
	switch n := g.IntN(100); {
	case n < 25:
		approve := apiRoute("POST /jobs/{id}/approve")
		a.Name, a.Do = owner, pick(g, doPush, doPush, doPush, doRun, doRun, doFinish, doFinish, doTick, approve)
		return a
	case n < 40:
		a.Do = pick(g, doPush, doPush, doPullRequest, doPullRequest, doTag)
	case n < 80:
		a.Name, a.Do = cast[0], pick(g, usual...)
	case n < 95:
		a.Do = pick(g, routes...).pattern
	default:
		a.Do = pick(g, clusterRoutes...)
	}
	g.fillArguments(&a, cast)
	return a
}

func (g *generator) fillArguments(a *action, cast []actor) {
	a.Wants, a.Change = g.subset(allJobs, 0.3), pick(g, settingNames...)
	a.Input, a.Claim, a.Before = g.use("inputs", 0.4), g.use("claims", 0.4), g.use("before", 0.4)
	a.Fork = g.use("forks", 0.2)
	if g.chance(0.1) || a.Name == otherAdmin && g.chance(0.6) {
		a.Repo = pick(g, otherRepo, otherRepo, downstreamRepo)
	}
	if g.use("refs", 0.3) {
		a.Ref, a.Pull = pick(g, cast...), g.chance(0.4)
	}
	if g.use("commits", 0.3) {
		a.Commit = pick(g, cast...)
	}
	if g.use("remotes", 0.3) {
		a.Remote = pick(g, ownRemote, ownRemote, appRepo, otherRepo)
	}
}
