package cluster

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/internal/lib/display"
)

// State is a member's state according to gossip.
type State string

// Member states. A stopped member may return with the same identity; a member that left does not.
const (
	Alive   State = "alive"
	Dead    State = "dead"    // not responding
	Stopped State = "stopped" // announced its shutdown; nodes that miss this see it as Dead
	Left    State = "left"    // announced that it leaves permanently, or was removed
)

// Member is a node as reported by gossip.
type Member struct {
	ID          string
	Offer       NodeInfo // what the member gossips about itself
	LabelsHash  uint64   // set if Offer.Labels did not fit
	Addr        string   // ip:port of its cluster port
	Incarnation uint64   // increases with each start
	Generation  uint64
	Role        Role
	Leaving     bool
	Load        Load
	Started     time.Time
	State       State
	Since       time.Time // when this node first saw the current State

	InLog    bool // the member believes it is in the Raft configuration
	hint     leaderHint
	stopping bool
	host     string // name:port, if Addr was resolved from a host name
}

// leaderHint is the leader as known to a member.
type leaderHint struct {
	Leader string `cbor:"1,keyasint,omitempty"`
	Term   uint64 `cbor:"2,keyasint,omitempty"`
	// Revision orders the hints of one process, which arrive both by gossip and in a leaderNotice. Releases up to
	// b1312b20 do not send it.
	Revision uint32 `cbor:"3,keyasint,omitempty"`
}

// metaMax is memberlist's size limit for node metadata, in bytes.
const metaMax = 512

// meta is a member's announcement, encoded as at most metaMax bytes of CBOR. memberlist sends the node's ID and
// address separately.
type meta struct {
	Cluster    string            `cbor:"1,keyasint"`
	Generation uint64            `cbor:"2,keyasint"`
	Name       string            `cbor:"3,keyasint,omitempty"`
	API        string            `cbor:"4,keyasint,omitempty"`
	Version    string            `cbor:"5,keyasint,omitempty"`
	Protocol   uint32            `cbor:"6,keyasint,omitempty"`
	CPU        int64             `cbor:"7,keyasint,omitempty"`
	Memory     int64             `cbor:"8,keyasint,omitempty"`
	Disk       int64             `cbor:"9,keyasint,omitempty"`
	OS         string            `cbor:"10,keyasint,omitempty"`
	Arch       string            `cbor:"11,keyasint,omitempty"`
	Zone       string            `cbor:"12,keyasint,omitempty"`
	Role       Role              `cbor:"13,keyasint,omitempty"`
	Leaving    bool              `cbor:"14,keyasint,omitempty"`
	Started    int64             `cbor:"15,keyasint,omitempty"` // Unix seconds
	InLog      bool              `cbor:"16,keyasint,omitempty"`
	Hint       leaderHint        `cbor:"17,keyasint,omitempty"`
	Load       Load              `cbor:"18,keyasint,omitempty"`
	LabelsHash uint64            `cbor:"19,keyasint,omitempty"`
	Labels     map[string]string `cbor:"20,keyasint,omitempty"`
	Stopping   bool              `cbor:"21,keyasint,omitempty"`
	Oldest     uint32            `cbor:"22,keyasint,omitempty"`
	State      uint32            `cbor:"23,keyasint,omitempty"`
	TLS        bool              `cbor:"130,keyasint,omitempty"`
	Host       string            `cbor:"145,keyasint,omitempty"`
}

// encodeMeta encodes an announcement. To fit metaMax, it truncates long strings and, if necessary, replaces the
// labels with their hash and then omits the host name.
func encodeMeta(clusterID string, m Member) ([]byte, error) {
	out := meta{
		Cluster: clusterID, Generation: m.Generation,
		Name: display.Truncate(m.Offer.Name, 63), API: display.Truncate(m.Offer.APIAddr, 80),
		Version: display.Truncate(m.Offer.Version, 32), Zone: display.Truncate(m.Offer.Zone, 32),
		OS: display.Truncate(m.Offer.OS, 16), Arch: display.Truncate(m.Offer.Arch, 16),
		Protocol: m.Offer.Protocol, CPU: m.Offer.CPU, Memory: m.Offer.Memory, Disk: m.Offer.Disk,
		Role: m.Role, Leaving: m.Leaving, Started: m.Started.Unix(), InLog: m.InLog, Hint: m.hint, Load: m.Load,
		Stopping: m.stopping, Oldest: m.Offer.Oldest, State: m.Offer.State,
		Labels: m.Offer.Labels, TLS: m.Offer.TLS, Host: m.host,
	}
	body, err := cbor.Marshal(out)
	if err == nil && len(body) > metaMax {
		out.Labels, out.LabelsHash = nil, hashLabels(m.Offer.Labels)
		body, err = cbor.Marshal(out)
	}
	if err == nil && len(body) > metaMax {
		out.Host = ""
		body, err = cbor.Marshal(out)
	}
	if err == nil && len(body) > metaMax {
		err = fmt.Errorf("%d bytes exceeds the limit of %d", len(body), metaMax)
	}
	if err != nil {
		return nil, fmt.Errorf("encode announcement: %w", err)
	}
	return body, nil
}

func decodeMeta(body []byte) (meta, error) {
	var m meta
	if err := cbor.Unmarshal(body, &m); err != nil {
		return meta{}, fmt.Errorf("decode announcement: %w", err)
	}
	return m, nil
}

func (m meta) member() Member {
	return Member{
		Generation: m.Generation, Role: m.Role, Leaving: m.Leaving, Load: m.Load, InLog: m.InLog, hint: m.Hint, stopping: m.Stopping,
		Started: time.Unix(m.Started, 0), LabelsHash: m.LabelsHash, host: m.Host,
		Offer: NodeInfo{Name: m.Name, APIAddr: m.API, Version: m.Version, Protocol: m.Protocol, Oldest: m.Oldest,
			State: m.State, TLS: m.TLS, CPU: m.CPU,
			Memory: m.Memory, Disk: m.Disk, OS: m.OS, Arch: m.Arch, Zone: m.Zone, Labels: m.Labels},
	}
}

func hashLabels(labels map[string]string) uint64 {
	h := fnv.New64a()
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		fmt.Fprintf(h, "%q=%q,", k, labels[k])
	}
	return h.Sum64()
}
