//go:build !linux

package blob

import "os"

// startWriteback does nothing on this platform.
func startWriteback(*os.File, int64, int64) {}
