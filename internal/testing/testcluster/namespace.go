package testcluster

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// inNamespace calls open inside a network namespace. A socket that open creates stays in that namespace.
func inNamespace(namespace string, open func() error) error {
	target, err := os.Open("/run/netns/" + namespace)
	if err != nil {
		return err
	}
	defer func() { _ = target.Close() }()
	runtime.LockOSThread()
	original, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return err
	}
	defer func() { _ = original.Close() }()
	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter %s: %w", namespace, err)
	}
	openErr := open()
	if err := unix.Setns(int(original.Fd()), unix.CLONE_NEWNET); err != nil {
		return errors.Join(openErr, fmt.Errorf("leave %s: %w", namespace, err)) // the locked thread exits with its goroutine
	}
	runtime.UnlockOSThread()
	return openErr
}
