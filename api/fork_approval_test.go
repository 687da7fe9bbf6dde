package api_test

import (
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestApproveForksNeedsAllNodesUpgraded(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 7}})
	putSetting(w.Nodes["a"], "", "build-forks", "approve").WantProblem(409, api.CodeConflict)
	putSetting(w.Nodes["a"], "", "build-forks", "true").Want(204)
}

func TestScopedAdminCanOnlyTightenBuildForks(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	scoped := token(w, "lead", fsm.RoleAdmin, "acme/api")
	for _, step := range []struct {
		cluster, value string // an empty value unsets the setting
		status         int
	}{
		{"false", "approve", 403}, {"true", "approve", 204}, {"true", "true", 403}, {"true", "", 403},
		{"approve", "", 204}, {"approve", "false", 204}, {"approve", "approve", 403}, {"approve", "", 403},
		{"approve", "maybe", 422},
	} {
		putSetting(n, "", "build-forks", step.cluster).Want(204)
		if step.value == "" {
			n.Call("DELETE", settingsPath+"/build-forks?repo=acme/api", "", scoped...).Want(step.status)
		} else {
			putSetting(n, "acme/api", "build-forks", step.value, scoped...).Want(step.status)
		}
	}
}

func TestRetryCannotSkipForkApproval(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	start := `{"repo": "acme/api", "clone_url": "https://example.org/acme/api.git", "ref": "refs/pull/7/head", "sha": "` + sha + `"}`
	wantHeld := func(path, body string, held bool) {
		t.Helper()
		var b api.Build
		if n.Call("POST", path, body).Want(201).Decode(&b); b.AwaitingApproval != held || (b.Jobs[0].Status == fsm.Held) != held {
			t.Fatalf("POST %s: got %+v, want held = %v", path, b, held)
		}
	}
	wantHeld("/api/v1/builds", start, false)
	w.Plan(1, "test")
	n.Call("POST", "/api/v1/builds/1/cancel", "").Want(200)
	putSetting(n, "", "build-forks", "approve").Want(204)
	n.Call("POST", "/api/v1/builds/1/retry", `{"failed": true}`).WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/jobs/1.1/retry", "").WantProblem(409, api.CodeConflict)
	wantHeld("/api/v1/builds/1/retry", "", true)
	wantHeld("/api/v1/builds", start, true)
	n.Call("POST", "/api/v1/jobs/3.0/reject", "").Want(200)
	putSetting(n, "", "build-forks", "false").Want(204)
	wantHeld("/api/v1/builds/3/retry", `{"failed": true}`, true)
	n.Call("POST", "/api/v1/jobs/4.0/approve", "").Want(200)
	wantHeld("/api/v1/builds/4/retry", "", false)
}
