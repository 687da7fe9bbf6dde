package api_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
)

func TestRetryFromStep(t *testing.T) {
	w, n := newUpgradedWorld(t)
	digest := strings.Repeat("c", 64)
	w.FailAfterCheckpoint(digest)
	var j api.Job
	response := n.Call("GET", "/api/v1/jobs/1.1", "").Want(200)
	response.Decode(&j)
	if !slices.Equal(j.RetrySteps, []string{"test"}) || !slices.Equal(j.Checkpoints, []string{"compile", "test"}) {
		t.Errorf("retry steps %q, checkpoints %q", j.RetrySteps, j.Checkpoints)
	}
	if strings.Contains(response.Body, digest) {
		t.Error("the response names the checkpoint's blob")
	}
	n.Call("GET", "/api/v1/jobs/1.1/artifacts", "").WantProblem(404, api.CodeNotFound)

	const path = "/api/v1/jobs/1.1/retry"
	for _, step := range []string{"compile", "package", "deploy"} {
		n.Call("POST", path, `{"from_step": "`+step+`"}`).WantProblem(409, api.CodeConflict)
	}
	n.Call("POST", path, `{"from_step": "tset"}`).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/jobs/1.0/retry", `{"from_step": "test"}`).WantProblem(422, api.CodeInvalid)
	for range 2 {
		var b api.Build
		n.Call("POST", path, `{"from_step": "test"}`, "Idempotency-Key", "k").Want(201).Decode(&b)
		if b.ID != 2 || b.Jobs[1].FromStep != "test" {
			t.Fatalf("retry: %+v", b)
		}
	}
	n.Call("POST", path, "", "Idempotency-Key", "k").WantProblem(409, api.CodeConflict)
}
