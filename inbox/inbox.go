// Package inbox stores the webhooks that a node has received. Each delivery is written to the local disk, with its
// body, before the response is sent, and its outcome is added later. A delivery interrupted by a crash can therefore
// be enqueued after the restart, and deliveries can be inspected and replayed.
//
// Package agent authenticates and interprets deliveries. The inbox stores no tokens. It stores a body only after it
// has been verified, except while the node cannot verify it (Hold).
//
// Invariants: unverified deliveries (Refuse) are stored without bodies in a separate, bounded bucket, so they can
// neither fill the disk nor evict verified ones. Both buckets are limited by count, size and age, and evict the
// oldest delivery first. Held deliveries have their own limits, at which Hold fails.
//
// Start reading at Inbox, then Delivery (delivery.go).
package inbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/internal/lib/clock"
)

var (
	// ErrNotFound is returned when a delivery does not exist on this node or has been evicted.
	ErrNotFound = errors.New("no such delivery")
	// ErrUnverified is returned for an attempt to replay an unauthenticated delivery.
	ErrUnverified = errors.New("the delivery was not authenticated, so its body was not stored; redeliver it from the forge")
)

// Bounds are the retention limits. Zero fields use the defaults.
type Bounds struct {
	Age   time.Duration // maximum age of any delivery; default 30 days
	Count int           // maximum number of verified deliveries; default 5,000
	Bytes int64         // maximum total size of their bodies; default 256 MiB
	// Strangers is the maximum number of unverified deliveries; default 200. They are also rate-limited to one per
	// second, with a burst of 20.
	Strangers int

	// Clock measures Age. If it is nil, the host's clock does.
	Clock *clock.Clock
}

func (b Bounds) withDefaults() Bounds {
	if b.Age == 0 {
		b.Age = 30 * 24 * time.Hour
	}
	if b.Count == 0 {
		b.Count = 5000
	}
	if b.Bytes == 0 {
		b.Bytes = 256 << 20
	}
	if b.Strangers == 0 {
		b.Strangers = 200
	}
	return b
}

const (
	unverifiedInterval = time.Second
	unverifiedBurst    = 20
	// batchDelay is how long a write waits for other writes to share its fsync.
	batchDelay = 200 * time.Microsecond
)

// Bucket names. The keys are delivery IDs, which sort by time.
var (
	verifiedBucket   = []byte("verified")  // Delivery, as JSON
	unverifiedBucket = []byte("strangers") // Delivery, as JSON
	bodiesBucket     = []byte("bodies")    // bodies of verified deliveries
	totalsBucket     = []byte("sums")      // count and total size of verified deliveries
)

// Inbox is the delivery store. It is safe for concurrent use.
type Inbox struct {
	db      *bbolt.DB
	bounds  Bounds
	log     *slog.Logger
	limiter *rate.Limiter // for unverified deliveries

	mu           sync.Mutex
	waiting      map[string]bool // IDs of deliveries with status Waiting; true if claimed by a caller
	lastIDMillis int64           // timestamp of the newest ID, in milliseconds
	wakes        chan struct{}
}

// Open opens or creates the inbox at path. A corrupt file is renamed, logged and replaced with an empty one, because
// no cluster state depends on it.
func Open(path string, bounds Bounds, log *slog.Logger) (*Inbox, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("open inbox: %w", err)
	}
	b := &Inbox{
		bounds: bounds.withDefaults(), log: log, limiter: rate.NewLimiter(rate.Every(unverifiedInterval), unverifiedBurst),
		waiting: make(map[string]bool), wakes: make(chan struct{}, 1),
	}
	if err := checkFile(path); errors.Is(err, errCorrupt) {
		backup := path + ".damaged-" + time.Now().UTC().Format("20060102T150405")
		log.Error("the webhook inbox is corrupt; moving it aside and starting an empty one", "file", path, "aside",
			backup, "error", err)
		if err := os.Rename(path, backup); err != nil {
			return nil, fmt.Errorf("open inbox: rename corrupt file: %w", err)
		}
	} else if err != nil {
		return nil, fmt.Errorf("open inbox %s: %w", path, err)
	}
	var err error
	if b.db, err = bbolt.Open(path, 0o600, options()); err != nil {
		return nil, fmt.Errorf("open inbox %s: %w", path, err)
	}
	b.db.MaxBatchDelay = batchDelay
	if err := b.db.Update(b.initialize); err != nil {
		return nil, errors.Join(fmt.Errorf("open inbox %s: %w", path, err), b.db.Close())
	}
	return b, nil
}

func options() *bbolt.Options {
	return &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: time.Second}
}

func (in *Inbox) initialize(tx *bbolt.Tx) error {
	for _, name := range [][]byte{
		verifiedBucket, unverifiedBucket, bodiesBucket, totalsBucket, heldBucket, heldProofsBucket, heldBodiesBucket,
	} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	if err := in.expire(tx, time.Now()); err != nil {
		return err
	}
	return tx.Bucket(verifiedBucket).ForEach(func(k, v []byte) error {
		var d Delivery
		if err := json.Unmarshal(v, &d); err != nil {
			return err
		}
		if d.Status == Waiting {
			in.waiting[d.ID] = false
		}
		return nil
	})
}

// Close closes the file. It must not run concurrently with other methods, and none may be called afterwards.
func (in *Inbox) Close() error {
	if err := in.db.Close(); err != nil {
		return fmt.Errorf("close inbox: %w", err)
	}
	return nil
}

// Keep stores a verified delivery with its body, and sets its ID and time. The delivery has status Waiting, but the
// caller holds a claim on it until Settle, so the Waiting method skips it.
func (in *Inbox) Keep(d *Delivery, body []byte) error {
	in.assignID(d)
	d.Size, d.Status, d.Verified = len(body), Waiting, true
	in.setPending(d.ID, true, true)
	err := in.db.Batch(func(tx *bbolt.Tx) error { return in.putVerified(tx, d, body) })
	if err != nil {
		in.setPending(d.ID, false, false)
		return fmt.Errorf("store delivery: %w", err)
	}
	return nil
}

func (in *Inbox) putVerified(tx *bbolt.Tx, d *Delivery, body []byte) error {
	if err := tx.Bucket(bodiesBucket).Put([]byte(d.ID), body); err != nil {
		return err
	}
	if err := put(tx, verifiedBucket, d); err != nil {
		return err
	}
	if err := addToTotals(tx, 1, int64(len(body))); err != nil {
		return err
	}
	return in.expire(tx, d.At)
}

// Refuse stores an unauthenticated delivery and the reason for rejecting it, without its body, and sets its ID and
// time. Above the rate limit it does nothing.
func (in *Inbox) Refuse(d *Delivery, reason string) error {
	if !in.limiter.Allow() {
		return nil
	}
	in.assignID(d)
	d.Outcome = Outcome{Status: Refused, Reason: reason, SettledAt: d.At}
	err := in.db.Batch(func(tx *bbolt.Tx) error {
		if err := put(tx, unverifiedBucket, d); err != nil {
			return err
		}
		return in.expire(tx, d.At)
	})
	if err != nil {
		return fmt.Errorf("store rejected delivery: %w", err)
	}
	return nil
}

// Settle records the outcome of a stored delivery and releases the claim. If the status is still Waiting, the
// Waiting method can return the delivery again. It is not an error if the delivery has been evicted.
func (in *Inbox) Settle(id string, o Outcome) error {
	return in.update(id, func(d *Delivery) {
		o.SettledAt = time.Now().UTC()
		d.Outcome = o
	})
}

// Replayed is like Settle, for the outcome of a replay.
func (in *Inbox) Replayed(id string, o Outcome) error {
	return in.update(id, func(d *Delivery) {
		now := time.Now().UTC()
		d.Replays, d.ReplayedAt = d.Replays+1, now
		if o.Status == Known && d.Status == Accepted && o.Build == d.Build {
			return // the build is the one that this delivery created
		}
		if o.Status == Waiting && d.Status != Waiting {
			return // the replay failed; only its caller gets the error
		}
		o.SettledAt = now
		d.Outcome = o
	})
}

// update modifies a stored delivery. If the write fails, the delivery stays pending on disk and in memory. That is
// safe, because enqueuing is idempotent.
func (in *Inbox) update(id string, modify func(*Delivery)) error {
	var status Status
	err := in.db.Batch(func(tx *bbolt.Tx) error {
		d, err := find(tx, verifiedBucket, id)
		if errors.Is(err, ErrNotFound) {
			status = Failed
			return nil
		}
		if err != nil {
			return err
		}
		modify(&d)
		status = d.Status
		return put(tx, verifiedBucket, &d)
	})
	in.setPending(id, err != nil || status == Waiting, false)
	if err != nil {
		return fmt.Errorf("update delivery %s: %w", id, err)
	}
	return nil
}

// Find returns a delivery and its body. The body is nil if it was not stored.
func (in *Inbox) Find(id string) (d Delivery, body []byte, err error) {
	err = in.db.View(func(tx *bbolt.Tx) error {
		if d, err = find(tx, verifiedBucket, id); errors.Is(err, ErrNotFound) {
			if d, err = find(tx, unverifiedBucket, id); errors.Is(err, ErrNotFound) {
				d, err = find(tx, heldBucket, id)
			}
			return err
		}
		if err != nil {
			return err
		}
		body = append([]byte{}, tx.Bucket(bodiesBucket).Get([]byte(id))...)
		return nil
	})
	if err != nil {
		return Delivery{}, nil, fmt.Errorf("delivery %s: %w", id, err)
	}
	return d, body, nil
}

func find(tx *bbolt.Tx, bucket []byte, id string) (d Delivery, err error) {
	data := tx.Bucket(bucket).Get([]byte(id))
	if data == nil {
		return d, ErrNotFound
	}
	err = json.Unmarshal(data, &d)
	return d, err
}

func put(tx *bbolt.Tx, bucket []byte, d *Delivery) error {
	data, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return tx.Bucket(bucket).Put([]byte(d.ID), data)
}
