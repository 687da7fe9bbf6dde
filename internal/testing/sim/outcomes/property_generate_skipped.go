package outcomes

import "slices"

// breakSkippedTest sometimes lets a condition skip a test, and places a filtered deployment after or beside it. It returns
// the first events of the history, in which that test fails and is then skipped. Random events rarely do that.
func (g *generator) breakSkippedTest(s *propertyScenario) (opening []propertyEvent) {
	const detector = roleDetect + "-a"
	if deploy := propertyJobs(s.Jobs).find(roleDeploy + "-a"); deploy == nil || deploy.For != "" || !g.chance(0.15) {
		return nil
	}
	if propertyJobs(s.Jobs).find(detector) == nil {
		s.Jobs = slices.Insert(s.Jobs, 0, propertyJob{Name: detector})
	}

	test, deploy := propertyJobs(s.Jobs).find(roleTest+"-a"), propertyJobs(s.Jobs).find(roleDeploy+"-a")
	*test = propertyJob{Name: test.Name, Needs: []string{detector}, Filter: test.Filter, Slow: g.chance(0.3)}
	test.Selected = !test.Slow

	deploy.Filter = true
	deploy.Strict = false
	deploy.Optional = true
	deploy.Needs = []string{pick(g, test.Name, test.Name, detector)}
	deploy.If = pick(g, "", ifNoProblem, ifNoFailedNeed)

	failure := propertyEvent{Do: doFinish, Job: test.Name, Exit: exitFail}
	if g.chance(0.2) {
		failure = propertyEvent{Do: doCancel, Job: pick(g, "", test.Name)}
	}

	run, unrelated := propertyEvent{Do: doRun}, propertyEvent{Do: doPush, Touch: "c", Quick: test.Slow}
	edit := unrelated
	edit.Rename = pick(g, "", test.Name)

	first := propertyEvent{Do: doPush, Touch: serviceDirs, Break: g.chance(0.5)}
	return []propertyEvent{first, {Do: doFinish, Job: detector}, failure, run, unrelated, run, edit, run}
}

// breakTestBesideDeployment sometimes lets a test and a deployment without filters share a dependency that has one. It returns
// the first events of the history, in which the test fails and other files change.
func (g *generator) breakTestBesideDeployment(s *propertyScenario) (opening []propertyEvent) {
	const shared = "bundle-a"
	if deploy := propertyJobs(s.Jobs).find(roleDeploy + "-a"); deploy == nil || deploy.For != "" || !g.chance(0.1) {
		return nil
	}

	s.Jobs = slices.Insert(s.Jobs, 0, propertyJob{Name: shared, Filter: true})
	test, deploy := propertyJobs(s.Jobs).find(roleTest+"-a"), propertyJobs(s.Jobs).find(roleDeploy+"-a")
	test.Needs = append(slices.Clip(test.Needs), shared)
	test.Filter = false
	deploy.Needs = []string{shared}
	deploy.Filter = false

	run, unrelated := propertyEvent{Do: doRun}, propertyEvent{Do: doPush, Touch: "c"}
	return []propertyEvent{{Do: doPush, Touch: serviceDirs, Break: true}, run, unrelated}
}
