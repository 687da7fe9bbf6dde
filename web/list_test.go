package web_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestPagesShowWholeLists checks that pages show lists that span several API pages.
func TestPagesShowWholeLists(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	plan := fsm.JobID{Build: w.Build()}
	p := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test", Resources: pipeline.Resources{CPU: 1},
		Steps: []pipeline.Step{{Name: "x"}}}}}
	for i := range 60 {
		p.Schedules = append(p.Schedules, pipeline.Schedule{Cron: fmt.Sprintf("%d 3 * * *", i), Timezone: "UTC", Branch: "main"})
	}
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: p})
	for i := range 210 {
		w.Must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Name: fmt.Sprint("SHARED_", i), Sealed: []byte("x")}}})
		w.Must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: fsm.NodeID(fmt.Sprint("n", i)),
			Name: fmt.Sprint("other-", i), Incarnation: 1}}})
	}
	w.Must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: "acme/api", Name: "OWN", Sealed: []byte("x")}}})
	page := w.Nodes["a"].Call("GET", "/settings/repos/acme/api?tab=secrets", "").Want(200).Body
	wantText(t, "the secrets", page, []string{"<strong>OWN</strong>", "<strong>SHARED_209</strong>"}, nil)
	page = w.Nodes["a"].Call("GET", "/repos/acme/api?tab=schedules", "").Want(200).Body
	if n := strings.Count(page, " 3 * * *</code> UTC"); n != len(p.Schedules) {
		t.Errorf("%d schedules are shown, want %d", n, len(p.Schedules))
	}
	wantText(t, "the cluster", w.Nodes["a"].Call("GET", "/nodes", "").Want(200).Body, []string{"1 of 211 nodes are online."}, nil)
}
