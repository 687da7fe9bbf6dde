package cluster

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/internal/lib/gatewayseed"
)

// rotateAll rotates the keys of all nodes, and returns the API secret that it has replaced.
func rotateAll(t *testing.T, nodes ...*node) []byte {
	t.Helper()
	id := nodes[0].Identity()
	keys, err := NewKeySet(id.ClusterID)
	for _, step := range []KeyStep{StoreKeys, ActivateKeys, RetireKeys} {
		for _, n := range nodes {
			err = errors.Join(err, n.applyKeyRequest(KeyRequest{Step: step, Fingerprint: keys.Fingerprint(), Keys: keys}))
		}
	}

	if err != nil {
		t.Fatal(err)
	}
	return id.APISecret
}

func wantGatewaySeeds(t *testing.T, id Identity, secrets ...[]byte) {
	t.Helper()
	for i, secret := range secrets {
		want := gatewayseed.Derive(secret)
		if !slices.ContainsFunc(id.GatewaySeeds, func(s gatewayseed.Seed) bool { return slices.Equal(s, want) }) {
			t.Errorf("node %s lacks the gateway key %d", id.NodeID, i)
		}
	}
}

func TestNewNodeAndItsBackupHaveAllGatewaySeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		first := virtualNodes(t, network, 1)[0]
		var secrets [][]byte
		for range maxRetiredSecrets + 1 {
			secrets = append(secrets, rotateAll(t, first))
		}

		second := start(t, virtualConfig(t, network, "10.0.0.2", first))
		wantGatewaySeeds(t, second.Identity(), secrets...)
		if len(second.Identity().RetiredSecrets) > 0 {
			t.Error("the new node can decrypt values from before its join")
		}

		keys, err := ReadKeys(second.cfg.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		restored, err := restoredIdentity(t.TempDir(), keys)
		if err != nil {
			t.Fatal(err)
		}
		wantGatewaySeeds(t, *restored, secrets...)
	})
}

// Under earlier releases, only the nodes that took part in a rotation have the old secret. Here that is one follower.
func TestGatewaySeedsSpreadAfterAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := virtualNodes(t, newTestNetwork(t), 3)
		rotateAll(t, nodes...)
		time.Sleep(2 * keyCheckInterval)

		oldest := without(nodes, waitForLeader(t, time.Minute, nodes...))[0]
		secret := randomBytes(32)
		err := oldest.updateIdentity(func(id *Identity) { id.RetiredSecrets = [][]byte{secret} })
		if err := errors.Join(err, oldest.stop()); err != nil {
			t.Fatal(err)
		}

		nodes = append(without(nodes, oldest), start(t, oldest.cfg))
		time.Sleep(time.Minute)
		for _, n := range nodes {
			wantGatewaySeeds(t, n.Identity(), secret)
		}
	})
}
