//go:build !linux

package doctor

import "github.com/codepr/narwhal/api"

// checkClockSync has no result, because only Linux reports whether its clock is synchronized.
func checkClockSync() []api.Finding { return nil }
