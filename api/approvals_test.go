package api

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestInvolvement(t *testing.T) {
	ann := []string{"github:ann", "ann", "ann@example.org"}
	byBob := []fsm.LoggedCommit{{Author: "Bob"}, {Author: "Ann"}}
	for name, tt := range map[string]struct {
		build    fsm.Build
		involved bool
	}{
		"started":           {fsm.Build{By: "github:ann"}, true},
		"retried by others": {fsm.Build{By: "github:bob", StartedBy: []string{"github:ann"}}, true},
		"pushed":            {fsm.Build{Commit: fsm.Commit{Author: "bob", Pusher: "Ann"}}, true},
		"author":            {fsm.Build{Commit: fsm.Commit{Author: "ann"}}, true},
		"author in git":     {fsm.Build{History: &fsm.CommitHistory{Log: byBob[1:]}}, true},
		"email":             {fsm.Build{History: &fsm.CommitHistory{Log: byBob, Emails: []string{"Ann@example.org"}}}, true},
		"earlier commit":    {fsm.Build{History: &fsm.CommitHistory{Log: byBob}}, false},
		"similar name":      {fsm.Build{By: "github:anna", Commit: fsm.Commit{Author: "Anna"}}, false},
	} {
		if got := involvement(&tt.build, ann); (got != "") != tt.involved {
			t.Errorf("%s: got %q", name, got)
		}
	}
	if got := involvement(&fsm.Build{}, []string{"github:ann", "ann", ""}); got != "" {
		t.Errorf("a person without an email address matches a build without users: %q", got)
	}
}
