package inbox

import (
	"crypto/rand"
	"encoding/base32"
	"encoding/binary"
	"regexp"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Status is the result of processing a delivery.
type Status string

// Delivery statuses.
const (
	Waiting  Status = "waiting"  // not enqueued yet, after a crash or without a leader; the node retries
	Accepted Status = "accepted" // created a build, or removed a branch's schedules
	Known    Status = "known"    // the commit already had a build
	Ignored  Status = "ignored"  // nothing to build
	Refused  Status = "refused"  // not authenticated, invalid, or over the queue limit
	Failed   Status = "failed"   // pending for too long; can be replayed
)

// Statuses returns all statuses.
func Statuses() []Status { return []Status{Waiting, Accepted, Known, Ignored, Refused, Failed} }

// Delivery is an incoming webhook request.
type Delivery struct {
	ID      string    `json:"id" doc:"Assigned by the receiving node; 16 characters, sortable by time"`
	At      time.Time `json:"at"`
	Path    string    `json:"path" doc:"Request path, such as /hooks/github"`
	Event   string    `json:"event,omitempty" doc:"The forge's event type"`
	ForgeID string    `json:"forge_id,omitempty" doc:"The forge's delivery ID"`
	Type    string    `json:"content_type,omitempty"`
	Repo    string    `json:"repo,omitempty" doc:"Repository named in the body"`
	Size    int       `json:"size" doc:"Body size in bytes"`
	// Verified is true if the signature or token was valid. Only verified deliveries can be replayed.
	Verified bool `json:"verified" doc:"Whether the signature or token was valid"`
	// By is empty for a signed delivery.
	By string `json:"by,omitempty" doc:"Name of the API token that the request used"`

	Outcome

	Replays    int       `json:"replays,omitempty" doc:"Number of replays"`
	ReplayedAt time.Time `json:"replayed_at,omitzero"`
}

// Outcome is the latest result of processing a delivery.
type Outcome struct {
	Status    Status      `json:"outcome" enum:"waiting,accepted,known,ignored,refused,failed"`
	Reason    string      `json:"reason,omitempty"`
	Key       string      `json:"key,omitempty" doc:"The commit's idempotency key"`
	Build     fsm.BuildID `json:"build,omitempty" doc:"The new or existing build; absent if the commit was sent to RabbitMQ"`
	SettledAt time.Time   `json:"settled_at,omitzero"`
}

// idEncoding preserves byte order, so IDs sort by time.
var idEncoding = base32.HexEncoding.WithPadding(base32.NoPadding)

// IDPattern matches a delivery ID.
var IDPattern = regexp.MustCompile(`^[0-9A-V]{16}$`)

// assignID sets a delivery's time and ID. A node's IDs are strictly increasing.
func (in *Inbox) assignID(d *Delivery) {
	d.At = time.Now().UTC()
	in.mu.Lock()
	defer in.mu.Unlock()
	in.lastIDMillis = max(d.At.UnixMilli(), in.lastIDMillis+1)
	d.ID = newID(in.lastIDMillis)
}

// newID encodes a 6-byte millisecond timestamp and 4 random bytes, so nodes need no coordination.
func newID(ms int64) string {
	b := binary.BigEndian.AppendUint64(nil, uint64(ms))[2:]
	b = append(b, 0, 0, 0, 0)
	_, _ = rand.Read(b[6:]) // never returns an error
	return idEncoding.EncodeToString(b)
}

// firstID returns a lower bound for the IDs at a given time.
func firstID(at time.Time) string {
	return newID(at.UnixMilli())[:9] // 45 bits: accurate to 8 ms
}
