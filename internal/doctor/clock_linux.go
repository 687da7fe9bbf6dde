package doctor

import (
	"syscall"

	"github.com/codepr/narwhal/api"
)

// checkClockSync asks the kernel whether a time service keeps the clock synchronized.
func checkClockSync() []api.Finding {
	const timeError = 5 // TIME_ERROR in adjtimex(2)
	switch state, err := syscall.Adjtimex(&syscall.Timex{}); {
	case err != nil: // a sandbox can forbid the call
		return nil
	case state == timeError:
		return []api.Finding{warning("clock", syncClock, "the clock is not synchronized with a time server")}
	}
	return []api.Finding{ok("clock", "the clock is synchronized")}
}
