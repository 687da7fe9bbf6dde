package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestLeaderQueueCall checks that the deprecated Call field works, and pins the JSON that nodes of
// different versions exchange.
func TestLeaderQueueCall(t *testing.T) {
	q := LeaderQueue{Call: func(_ context.Context, request, response any) error {
		body, err := json.Marshal(request)
		want := `{"v":1,"commit":{"repo":"acme/api.v2","clone_url":"https://github.com/acme/api.v2.git","sha":"` + sha(1) +
			`","ref":"refs/heads/main","event":"push","message":"change it","author":"otter"},"again":"key",` +
			fmt.Sprintf(`"state_version":%d}`, fsm.StateVersion)
		if err != nil || string(body) != want {
			t.Errorf("request = %s, %v; want %s", body, err, want)
		}
		return json.Unmarshal([]byte(`{"build":7,"known":true}`), response)
	}}
	if got, err := q.Again(t.Context(), testCommit(1), "key"); err != nil || got != (Receipt{Build: 7, Known: true}) {
		t.Errorf("Again = %+v, %v; want known build 7", got, err)
	}
}
