package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
)

// checkLogStore reads the whole Raft log file and returns ErrDamaged if it is corrupt. bbolt memory-maps the file,
// so a torn page would otherwise crash the process whenever it is first accessed. The contents of the entries are
// verified by checkEntries.
func checkLogStore(path string) (err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil // it will be created; loadIdentity checks that this is allowed
	}
	if err != nil {
		return err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil { // a bbolt panic on a corrupt page, or a memory fault
			err = fmt.Errorf("%w: %v", ErrDamaged, reason)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	sum := byte(0)
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(_, v []byte) error {
				for at := 0; at < len(v); at += os.Getpagesize() {
					sum += v[at]
				}
				if len(v) > 0 {
					sum += v[len(v)-1]
				}
				return nil
			})
		})
	})
	runtime.KeepAlive(sum) // keeps the compiler from removing the reads
	return errors.Join(err, db.Close())
}
