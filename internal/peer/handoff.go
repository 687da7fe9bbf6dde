package peer

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// The routes that a leaving node calls.
const (
	InventoryPath = api.HandoffPath + "inventory"
	MovedPath     = api.HandoffPath + "moved"
)

// inventoryStallDivisor shortens stallTimeout to 20 s for an inventory, because a leave requests many in sequence.
const inventoryStallDivisor = 3

// ErrLeaving is returned when a node refuses to take over files, because it is leaving too.
var ErrLeaving = errors.New("it is leaving too")

var errNoHandoff = errors.New("its version of narwhal cannot take over files; upgrade it")

// Inventory lists the files in one of a node's stores.
type Inventory struct {
	Digests []string `json:"digests"`
	Room    int64    `json:"room"` // bytes that the store can accept without evicting files
}

// MovedBlobs tells the leader where the blobs of a leaving node are now.
type MovedBlobs struct {
	From    fsm.NodeID              `json:"from"`
	Store   fsm.BlobKind            `json:"store"`
	Holders map[string][]fsm.NodeID `json:"holders"` // by digest
}

// Inventory lists the named store of a node. It returns [ErrLeaving] if the node is leaving the cluster.
func (c *Client) Inventory(ctx context.Context, node fsm.NodeID, store string) (inventory Inventory, err error) {
	// After a network fault, a pooled connection can be open on this side only. A leave would wait for its timeout.
	transport := c.transport.Clone()
	transport.DisableKeepAlives = true
	watchdog := newWatchdog(ctx, c.stallTimeout/inventoryStallDivisor)
	defer watchdog.stop()
	resp, err := post(watchdog.ctx, transport, node, InventoryPath, store)
	if err != nil {
		return inventory, watchdog.explain(err)
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(responseBody{resp.Body, watchdog}).Decode(&inventory)
		return inventory, err
	case http.StatusConflict:
		return inventory, ErrLeaving
	case http.StatusNotFound, http.StatusUnauthorized: // an older node passes an unknown path to its public API
		return inventory, errNoHandoff
	}
	return inventory, statusError(resp)
}

// RecordMovedBlobs makes the leader update the holders in the replicated state.
func (c *Client) RecordMovedBlobs(ctx context.Context, moved MovedBlobs) error {
	_, err := c.callLeader(ctx, MovedPath, moved, nil)
	return err
}
