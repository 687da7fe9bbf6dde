package inbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/bbolt"
)

// ErrHoldFull is returned by Hold if the held deliveries have reached their limit.
var ErrHoldFull = errors.New("too many unverified deliveries are waiting")

// Limits of the held deliveries. Anyone can send them, so they are separate from the limits of verified deliveries.
const (
	maxHeld      = 2000
	maxHeldBytes = 128 << 20
)

// Buckets of the held deliveries, by delivery ID.
var (
	heldBucket       = []byte("held")        // Delivery, as JSON
	heldProofsBucket = []byte("held-proofs") // see Held.Proof
	heldBodiesBucket = []byte("held-bodies")
)

// Held is a delivery that could not be verified on arrival, because the node did not know its secret.
type Held struct {
	Delivery
	Proof []byte // the caller's encoding of the signature; it must not contain a secret
	Body  []byte
}

// Hold stores a delivery for later verification, and sets its ID and time. The caller of NextHeld must pass it to
// Release.
func (in *Inbox) Hold(d *Delivery, proof, body []byte, reason string) error {
	in.assignID(d)
	d.Size, d.Outcome = len(body), Outcome{Status: Waiting, Reason: reason, SettledAt: d.At}
	err := in.db.Update(func(tx *bbolt.Tx) error {
		bodies, n, size := tx.Bucket(heldBodiesBucket), 0, len(body)
		_ = bodies.ForEach(func(_, v []byte) error { n, size = n+1, size+len(v); return nil })
		if n >= maxHeld || size > maxHeldBytes {
			return ErrHoldFull
		}
		id := []byte(d.ID)
		return errors.Join(bodies.Put(id, body), tx.Bucket(heldProofsBucket).Put(id, proof), put(tx, heldBucket, d))
	})
	if err != nil {
		return fmt.Errorf("store unverified delivery: %w", err)
	}
	select {
	case in.wakes <- struct{}{}:
	default:
	}
	return nil
}

// NextHeld returns the oldest held delivery with an ID greater than after. ok is false if there is none.
func (in *Inbox) NextHeld(after string) (h Held, ok bool, err error) {
	err = in.db.View(func(tx *bbolt.Tx) error {
		id, data := tx.Bucket(heldBucket).Cursor().Seek([]byte(after + "\x00"))
		if ok = id != nil; !ok {
			return nil
		}
		h.Proof = append(h.Proof, tx.Bucket(heldProofsBucket).Get(id)...)
		h.Body = append([]byte{}, tx.Bucket(heldBodiesBucket).Get(id)...)
		return json.Unmarshal(data, &h.Delivery)
	})
	if err != nil {
		return Held{}, false, fmt.Errorf("read unverified delivery: %w", err)
	}
	return h, ok, nil
}

// Release ends the hold of a delivery, which keeps its ID and time. If rejection is empty, the delivery is now
// verified, and the Waiting method returns it. Otherwise it is stored as by Refuse.
func (in *Inbox) Release(h Held, rejection string) error {
	d, id := h.Delivery, []byte(h.ID)
	err := in.db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{heldBucket, heldProofsBucket, heldBodiesBucket} {
			if err := tx.Bucket(name).Delete(id); err != nil {
				return err
			}
		}
		now := time.Now().UTC()
		if rejection != "" {
			d.Outcome = Outcome{Status: Refused, Reason: rejection, SettledAt: now}
			return errors.Join(put(tx, unverifiedBucket, &d), in.expire(tx, now))
		}
		d.Verified, d.Outcome = true, Outcome{Status: Waiting}
		return in.putVerified(tx, &d, h.Body)
	})
	if err != nil {
		return fmt.Errorf("release delivery %s: %w", d.ID, err)
	}
	if rejection == "" {
		in.setPending(d.ID, true, false)
	}
	return nil
}
