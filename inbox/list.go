package inbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/bbolt"

	"github.com/codepr/narwhal/fsm"
)

// Filter selects the deliveries to list. Zero fields match everything.
type Filter struct {
	Repo   string
	Status Status
	Limit  int
	Before string   // only older deliveries, with a smaller ID
	Scope  []string // repository patterns, as in an API token's scope
}

func (f Filter) matches(d *Delivery) bool {
	return (len(f.Scope) == 0 || d.Repo != "" && fsm.Covers(f.Scope, d.Repo)) &&
		(f.Repo == "" || strings.EqualFold(f.Repo, d.Repo)) && (f.Status == "" || f.Status == d.Status)
}

// List returns the matching deliveries, newest first.
func (in *Inbox) List(f Filter) ([]Delivery, error) {
	var found []Delivery
	err := in.db.View(func(tx *bbolt.Tx) error {
		for _, bucket := range [][]byte{verifiedBucket, unverifiedBucket, heldBucket} {
			n := 0
			c := tx.Bucket(bucket).Cursor()
			for k, v := seekBefore(c, f.Before); k != nil && (f.Limit == 0 || n < f.Limit); k, v = c.Prev() {
				var d Delivery
				if err := json.Unmarshal(v, &d); err != nil {
					return fmt.Errorf("read delivery %s: %w", k, err)
				}
				if f.matches(&d) {
					found = append(found, d)
					n++
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list deliveries: %w", err)
	}
	return Newest(found, f.Limit), nil
}

// seekBefore moves to the newest delivery with an ID less than before, or to the newest of all if before is empty.
func seekBefore(c *bbolt.Cursor, before string) (k, v []byte) {
	if before == "" {
		return c.Last()
	}
	if k, _ := c.Seek([]byte(before)); k == nil {
		return c.Last()
	}
	return c.Prev()
}

// Newest sorts deliveries, possibly from several nodes, newest first and returns at most limit of them. A limit of 0
// means no limit.
func Newest(all []Delivery, limit int) []Delivery {
	slices.SortFunc(all, func(a, b Delivery) int { return strings.Compare(b.ID, a.ID) })
	if limit > 0 && len(all) > limit {
		all = all[:limit]
	}
	return all
}

// Waiting claims and returns the oldest unclaimed pending delivery with an ID greater than after. The caller holds
// the claim until Settle. ok is false if there is no such delivery.
func (in *Inbox) Waiting(after string) (d Delivery, body []byte, ok bool, err error) {
	for {
		id := in.claimNext(after)
		if id == "" {
			return d, nil, false, nil
		}
		d, body, err = in.Find(id)
		if errors.Is(err, ErrNotFound) { // evicted
			in.setPending(id, false, false)
			continue
		}
		if err != nil {
			in.setPending(id, true, false)
		}
		return d, body, err == nil, err
	}
}

func (in *Inbox) claimNext(after string) (id string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for candidate, claimed := range in.waiting {
		if !claimed && candidate > after && (id == "" || candidate < id) {
			id = candidate
		}
	}
	if id != "" {
		in.waiting[id] = true
	}
	return id
}

// PendingCount returns the number of deliveries that are not settled yet.
func (in *Inbox) PendingCount() int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.waiting)
}

// Wakes returns a channel that is signaled when a pending delivery becomes unclaimed.
func (in *Inbox) Wakes() <-chan struct{} { return in.wakes }

// setPending records whether a delivery is pending and whether it is claimed.
func (in *Inbox) setPending(id string, pending, claimed bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !pending {
		delete(in.waiting, id)
		return
	}
	in.waiting[id] = claimed
	if !claimed {
		select {
		case in.wakes <- struct{}{}:
		default: // a signal is already pending
		}
	}
}
