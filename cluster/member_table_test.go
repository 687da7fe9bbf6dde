package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestVirtualWatchersWakeInAQuietCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := virtualNodes(t, newTestNetwork(t), 1)
		waitForLeader(t, time.Minute, nodes...)
		time.Sleep(time.Minute)
		_, changed := nodes[0].Watch()
		select {
		case <-changed:
		case <-time.After(wakeInterval + time.Second):
			t.Error("no watcher was woken")
		}
	})
}
