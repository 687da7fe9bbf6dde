package main

import (
	"os"
	"syscall"
	"unsafe"
)

// kernels is where the runtime finds the kernel's clock_gettime, which it calls by itself:
// nobody can stand in between but here.
//
//go:linkname kernels runtime.vdsoClockgettimeSym
var kernels uintptr

var (
	real  uintptr // the kernel's clock_gettime
	ahead *int64  // seconds that this machine's time is ahead of the true one, or behind
)

// shifted is the address of a clock_gettime that adds ahead to what real says of the time
// of day. How long something takes is measured by another clock, which never jumps.
func shifted() uintptr

// _ maps the file that says how far the clock is off. It stands beside the binary, so that
// what a node starts of itself has the node's clock.
var _ = func() error {
	binary, err := os.Executable()
	if err != nil {
		panic(err)
	}
	file, err := os.Open(binary + ".clock")
	if err != nil {
		panic(err)
	}
	page, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	ahead, real = (*int64)(unsafe.Pointer(&page[0])), kernels
	kernels = shifted()
	return file.Close()
}()
