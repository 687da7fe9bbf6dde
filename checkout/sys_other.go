//go:build !linux

package checkout

import (
	"io/fs"
	"syscall"
)

func newProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// statOf omits the fields that are not portable. Git then reads the file the first time it checks
// for changes.
func statOf(info fs.FileInfo) fileStat { return fileStat{size: uint32(info.Size())} }
