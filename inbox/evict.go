package inbox

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// addToTotals adjusts the count and total size of the verified deliveries.
func addToTotals(tx *bbolt.Tx, deliveries, bytes int64) error {
	n, size := totals(tx)
	data := binary.BigEndian.AppendUint64(nil, uint64(n+deliveries))
	return tx.Bucket(totalsBucket).Put(verifiedBucket, binary.BigEndian.AppendUint64(data, uint64(size+bytes)))
}

func totals(tx *bbolt.Tx) (deliveries, bytes int64) {
	data := tx.Bucket(totalsBucket).Get(verifiedBucket)
	if len(data) != 16 {
		return 0, 0
	}
	return int64(binary.BigEndian.Uint64(data)), int64(binary.BigEndian.Uint64(data[8:]))
}

// expire evicts deliveries that exceed the age, count or size limits, oldest first.
func (in *Inbox) expire(tx *bbolt.Tx, now time.Time) error {
	if in.bounds.Clock != nil {
		now = in.bounds.Clock.Settled()
	}

	oldest := firstID(now.Add(-in.bounds.Age))
	verifiedDeliveries := tx.Bucket(verifiedBucket)
	for {
		n, size := totals(tx)
		k, v := verifiedDeliveries.Cursor().First()
		if k == nil || string(k) >= oldest && n <= int64(in.bounds.Count) && size <= in.bounds.Bytes {
			break
		}
		if string(k) >= oldest {
			k, v = in.nextToEvict(verifiedDeliveries.Cursor())
		}

		var d Delivery
		if err := json.Unmarshal(v, &d); err != nil {
			return err
		}
		if d.Status == Waiting {
			in.log.Warn("evicted a pending webhook because it expired or the inbox is full", "hook", d.ID, "repo", d.Repo)
		}
		if err := errors.Join(verifiedDeliveries.Delete(k), tx.Bucket(bodiesBucket).Delete([]byte(d.ID)),
			addToTotals(tx, -1, -int64(d.Size))); err != nil {
			return err
		}
	}
	unverifiedDeliveries := tx.Bucket(unverifiedBucket)
	var expired [][]byte
	n := 0
	c := unverifiedDeliveries.Cursor()
	for k, _ := c.Last(); k != nil; k, _ = c.Prev() {
		if n++; n > in.bounds.Strangers || string(k) < oldest {
			expired = append(expired, bytes.Clone(k))
		}
	}
	for _, k := range expired {
		if err := unverifiedDeliveries.Delete(k); err != nil {
			return err
		}
	}
	return nil
}

// nextToEvict returns the first delivery that is not pending, or else the first. A new one comes first if the clock was
// set back.
func (in *Inbox) nextToEvict(c *bbolt.Cursor) (key, value []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()

	for k, v := c.First(); k != nil; k, v = c.Next() {
		if _, pending := in.waiting[string(k)]; !pending {
			return k, v
		}
	}
	return c.First()
}

// errCorrupt is returned by checkFile for a damaged file.
var errCorrupt = errors.New("the file is corrupt")

// checkFile reads the whole database to detect corruption at startup. bbolt maps the file into memory, so a damaged
// page would otherwise crash the process whenever it is first accessed.
func checkFile(path string) (err error) {
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil { // a bbolt panic on an invalid page, or a memory fault
			err = fmt.Errorf("%w: %v", errCorrupt, reason)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if errors.Is(err, berrors.ErrTimeout) || errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errCorrupt, err)
	}
	sum := byte(0)
	err = db.View(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{verifiedBucket, unverifiedBucket, heldBucket} {
			bucket := tx.Bucket(name)
			if bucket == nil {
				continue
			}
			if err := bucket.ForEach(func(_, v []byte) error { return json.Unmarshal(v, &Delivery{}) }); err != nil {
				return fmt.Errorf("%w: %w", errCorrupt, err)
			}
		}
		bodies := tx.Bucket(bodiesBucket)
		if bodies == nil {
			return nil
		}
		return bodies.ForEach(func(_, v []byte) error {
			for offset := 0; offset < len(v); offset += os.Getpagesize() {
				sum += v[offset]
			}
			return nil
		})
	})
	runtime.KeepAlive(sum) // keep the compiler from removing the reads
	return errors.Join(err, db.Close())
}
