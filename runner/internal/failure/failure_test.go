package failure

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestDiskErrorIsNotAConfigurationError(t *testing.T) {
	write := func(errno syscall.Errno) error {
		return fmt.Errorf("the checkpoint is unavailable: %w", errors.Join(&fs.PathError{Op: "write", Path: "f", Err: errno}))
	}
	for _, tt := range []struct {
		err         error
		given, want fsm.Cause
	}{
		{write(syscall.ENOSPC), fsm.CauseConfig, fsm.CauseNodeLost},
		{write(syscall.EIO), fsm.CauseConfig, fsm.CauseNodeLost},
		{write(syscall.ENOENT), fsm.CauseConfig, fsm.CauseConfig},
		{write(syscall.ENOSPC), fsm.CauseCheckout, fsm.CauseCheckout},
	} {
		if got := Outcome(tt.err, tt.given).Cause; got != tt.want {
			t.Errorf("%v, given %s: cause %s, want %s", tt.err, tt.given, got, tt.want)
		}
	}
}
