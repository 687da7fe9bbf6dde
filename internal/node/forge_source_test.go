package node_test

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// testBuildWithoutFetch pushes pipelines with and without a checkout, and checks which of them use git.
func (fx *connectFixture) testBuildWithoutFetch(t *testing.T) {
	const skip, fails = "clone: {skip: true}\n", "steps: [{command: 'false'}]\n"
	if fx.App != nil {
		fx.connect(t, api.NewConnection{AppID: fx.App.ID, Token: fx.App.Key()})
	} else {
		fx.connect(t, api.NewConnection{Token: forgeToken})
	}
	fx.add(t)
	testnode.Await(t, "the clone of the mirror", func(context.Context) (bool, error) { return fx.Fetches() > 0, nil })
	push := func(event string, files map[string]string, want fsm.Status) (usedGit bool) {
		t.Helper()
		before, builds := fx.Fetches(), len(buildIDs(t, fx.c))
		fx.PushFiles(t, fx.api, "main", files)
		testnode.Await(t, "the build of "+event, func(context.Context) (bool, error) {
			return len(buildIDs(t, fx.c)) > builds, nil
		})
		wantStatus(t, waitBuild(t, fx.c, slices.Max(buildIDs(t, fx.c))), want)
		return fx.Fetches() > before
	}
	file := func(text string) map[string]string { return map[string]string{"narwhal.yml": smallJobs + text} }
	for _, step := range []struct {
		event   string
		files   map[string]string
		want    fsm.Status
		usesGit bool
	}{
		{"the first push", file(skip + passes), fsm.Passed, false},
		{"another file", map[string]string{"a": "1"}, fsm.Passed, false},
		{"a changed pipeline", file(skip + fails), fsm.Failed, false},
		{"an include", map[string]string{
			"narwhal.yml": smallJobs + skip + "include: [ci/jobs.yml]\n",
			"ci/jobs.yml": "jobs: {a: {clone: {skip: true}, steps: [{command: 'true'}]}}\n",
		}, fsm.Passed, false},
		{"a full clone", file("steps: [{command: 'test $(git rev-list --count HEAD) = 6'}]\n"), fsm.Passed, true},
		{"no checkout again", file(skip + passes), fsm.Passed, true},
		{"the next push", map[string]string{"a": "2"}, fsm.Passed, false},
	} {
		if got := push(step.event, step.files, step.want); got != step.usesGit {
			t.Errorf("%s: used git is %v, want %v", step.event, got, step.usesGit)
		}
	}
	if fx.App == nil { // an App's git needs the API for its token
		fx.Override(func(w http.ResponseWriter) { w.WriteHeader(http.StatusBadGateway) })
		defer fx.Override(nil)
		push("an outage of the API", file(skip+fails), fsm.Failed)
	}
}
