//go:build !linux

package atomicfile

import "os"

// StartWriteback does nothing on this platform.
func StartWriteback(*os.File, int64, int64) {}
