//go:build !windows

package terminal

import "os"

// enableEscapes returns true, because terminals on this platform always interpret escape sequences.
func enableEscapes(*os.File) bool { return true }
