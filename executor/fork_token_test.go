package executor

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestForkRequestsOnlyTheGrantedForgeToken(t *testing.T) {
	for _, isGranted := range []bool{true, false} {
		spec := &pipeline.Job{Credentials: &credential.Spec{
			Permissions: credential.Permissions{"contents": credential.Read},
			AnyAudience: true, IDTokens: map[string]credential.Token{"ID": {}},
		}}
		work := link.Work{Commit: fsm.Commit{Fork: true}, Spec: spec, ForgeToken: isGranted}

		got := supervisorTask(Task{Work: work}, "/src", nil, 0, 0)
		if got.ForgeToken != isGranted || (got.Credentials.ForgePermissions() != nil) != isGranted {
			t.Errorf("granted = %t: ForgeToken = %t, with %+v", isGranted, got.ForgeToken, got.Credentials)
		}
		if c := got.Credentials; c != nil && (c.AnyAudience || c.IDTokens != nil) {
			t.Errorf("granted = %t: a fork asks for ID tokens: %+v", isGranted, c)
		}
	}
}
