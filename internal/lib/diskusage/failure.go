package diskusage

import (
	"errors"
	"slices"
	"syscall"
)

var failures = []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS}

// IsFailure reports whether err means that a disk is full, read-only or damaged.
func IsFailure(err error) bool {
	return slices.ContainsFunc(failures, func(failure error) bool { return errors.Is(err, failure) })
}
