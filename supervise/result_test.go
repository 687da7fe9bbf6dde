package supervise

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestDiskFailureCountsAsNodeLost checks that a disk error gets the cause that retries the job on another node.
func TestDiskFailureCountsAsNodeLost(t *testing.T) {
	if got := internalError("%v", fmt.Errorf("append to journal: %w", syscall.ENOSPC)); got.cause != fsm.CauseNodeLost || got.message != "append to journal: no space left on device" {
		t.Errorf("ENOSPC: result = %+v, want cause node_lost", got)
	}
	for _, errno := range []error{syscall.EROFS, syscall.EIO, syscall.EDQUOT} {
		if got := internalError("%v", fmt.Errorf("create $NARWHAL_ENV: %w", errno)); got.cause != fsm.CauseNodeLost {
			t.Errorf("%v: result = %+v, want cause node_lost", errno, got)
		}
	}
	if got := internalError("%v", errors.New("another")); got.cause != "" {
		t.Errorf("other error: result = %+v, want no cause", got)
	}
}
