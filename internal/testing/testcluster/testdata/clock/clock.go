package main

import (
	"os"
	"syscall"
	"unsafe"
)

// vdsoClockGettime is the address through which the runtime calls the kernel's clock_gettime. The runtime does not
// use libc, so replacing this address is the only way to intercept the call.
//
//go:linkname vdsoClockGettime runtime.vdsoClockgettimeSym
var vdsoClockGettime uintptr

var (
	realClockGettime uintptr // the original value of vdsoClockGettime
	clockOffset      *int64  // seconds to add to the real time; may be negative
)

// shiftedClockGettime returns the address of a clock_gettime that adds clockOffset to CLOCK_REALTIME. It does not
// change the monotonic clock.
func shiftedClockGettime() uintptr

// Map the file that holds the offset, and install the hook. The file is next to the executable, so the narwhal
// processes that a node starts share its clock.
var _ = func() error {
	binary, err := os.Executable()
	if err != nil {
		panic(err)
	}
	file, err := os.Open(binary + ".clock")
	if os.IsNotExist(err) { // in a job's container
		return nil
	}
	if err != nil {
		panic(err)
	}
	page, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	clockOffset, realClockGettime = (*int64)(unsafe.Pointer(&page[0])), vdsoClockGettime
	vdsoClockGettime = shiftedClockGettime()
	return file.Close()
}()
