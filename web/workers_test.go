package web_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestClusterPageWithManyWorkers(t *testing.T) {
	w, u := adminOnFollower(t)
	ids := w.AddWorkers(1000)
	delete(w.Connected, ids[1])
	w.Assign(apitest.Job(w.Build("compile"), 1), ids[0])
	w.Must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "b", Name: "host-b", Incarnation: 2, Executor: "docker", PlanOnly: true, Capacity: pipeline.Resources{CPU: 77000},
	}}})
	page := u.page("/nodes")
	wantText(t, "the cluster", page, []string{
		"All 2 nodes are online.", "999 of 1000 connected", "0.1 of 1998 reserved", "office-000049", "disconnected", "compile",
		"and 950 more", `action="/nodes/worker_000000/drain"`, "plan jobs only",
	}, []string{"office-000050", "Lost:", "of 77"})
	if len(page) > 100<<10 {
		t.Errorf("the page has %d bytes", len(page))
	}
	wantText(t, "the removal", u.page("/nodes/worker_000000/remove"), []string{"join again", "elsewhere: 1"}, []string{"Files"})
}

func TestWorkerTokensPage(t *testing.T) {
	_, u := adminOnFollower(t)
	const path, form = "/settings/worker-tokens", "add-worker-token"
	u.post(path, form, "name", "office").Want(422)
	u.post(path, form, "name", "office", "trust", "fork", "labels", "gpu").Want(422)
	page := u.post(path, form, "name", "office", "trust", "fork", "labels", "gpu=yes", "options", "ephemeral").Want(200).Body
	token := capture(t, page, `id="new-secret" value="(NWW1-[^"]+)"`)
	wantText(t, "the new token", page, []string{"narwhal worker --join"}, nil)
	wantText(t, "the list", u.page(path), []string{"trust level fork for all repositories", "gpu=yes", "· ephemeral"}, []string{token})
	u.post(path, capture(t, page, `name="form" value="(remove-[^"]+)"`), "confirmed", "yes").Want(303)
	wantText(t, "after revoking", u.page(path), []string{"No worker tokens."}, nil)
}
