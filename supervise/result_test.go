package supervise

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestFullDiskCountsAsNodeLost checks that ENOSPC gets the cause that retries the job on another node.
func TestFullDiskCountsAsNodeLost(t *testing.T) {
	if got := internalError("%v", fmt.Errorf("append to journal: %w", syscall.ENOSPC)); got.cause != fsm.CauseNodeLost || got.message != "append to journal: no space left on device" {
		t.Errorf("ENOSPC: result = %+v, want cause node_lost", got)
	}
	if got := internalError("%v", errors.New("another")); got.cause != "" {
		t.Errorf("other error: result = %+v, want no cause", got)
	}
}
