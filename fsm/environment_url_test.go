package fsm

import "testing"

func TestDeploymentHasTheURLOfItsOutcome(t *testing.T) {
	const url = "https://preview.acme.test/7"
	env := newTrustEnv(t)
	env.must(setProduction(env.restriction("main"), "release"))
	_, j := env.plan(request(EventPush, mainRef, nil), atHead, deploys)
	env.must(Command{DecideJob: &DecideJob{Job: j.ID, Approve: true, By: "release"}})
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(j.ID), Outcome: Outcome{Status: Passed, EnvironmentURL: url}}})
	if e, _ := env.Environment("acme/api", "production"); e.Current.URL != url {
		t.Errorf("current deployment: %+v", e.Current)
	}
}
