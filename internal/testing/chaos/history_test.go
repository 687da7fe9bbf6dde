package chaos

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestLinearizability(t *testing.T) {
	create := operation{kind: "create", call: 0, ret: 10, build: 5, status: fsm.Queued}
	read := func(call, ret int64, build fsm.BuildID, status fsm.Status) operation {
		return operation{kind: "read", call: call, ret: ret, build: build, status: status}
	}
	for _, tt := range []struct {
		name    string
		history []operation
		ok      bool
	}{
		{"status advances", []operation{create, read(11, 12, 5, fsm.Running), read(13, 14, 5, fsm.Passed),
			read(15, 16, 5, fsm.Passed)}, true},
		{"overlapping reads in any order", []operation{create, read(11, 20, 5, fsm.Passed), read(12, 19, 5, fsm.Running)}, true},
		{"later read sees an earlier status", []operation{create, read(11, 12, 5, fsm.Passed),
			read(13, 14, 5, fsm.Running)}, false},
		{"terminal status changes", []operation{create, read(11, 12, 5, fsm.Passed), read(13, 14, 5, fsm.Failed)}, false},
		{"accepted build is not found", []operation{create, read(11, 12, 0, "")}, false},
		{"not found during the create call", []operation{create, read(1, 12, 0, "")}, true},
		{"one key creates two builds", []operation{create,
			{kind: "create", call: 11, ret: 12, build: 6, status: fsm.Queued}}, false},
		{"repeated create returns the same build",
			[]operation{create, {kind: "create", call: 11, ret: 12, build: 5, status: fsm.Running}}, true},
		{"read after a cancel sees the build running", []operation{create,
			{kind: "cancel", call: 11, ret: 12, build: 5, status: fsm.Canceled}, read(13, 14, 5, fsm.Running)}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if bad := notLinearizable(tt.history); (len(bad) == 0) != tt.ok {
				t.Errorf("notLinearizable = %v", bad)
			}
		})
	}
	other := create
	other.request, other.build = 1, 6
	broken := read(11, 12, 7, fsm.Queued)
	broken.request = 1
	if bad := notLinearizable([]operation{create, other, broken}); len(bad) != 1 || bad[0] != 1 {
		t.Errorf("notLinearizable of two requests = %v, want [1]", bad)
	}
}
