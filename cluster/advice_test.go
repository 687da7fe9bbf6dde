package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestVirtualNoLeaderAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 2)
		voter, standby := nodes[0], nodes[1]
		cfg := virtualConfig(t, network, "10.0.0.3", voter)
		cfg.Role = RoleNoVoter
		stateless := start(t, cfg)
		standby.waitForVoters(1, time.Minute)
		waitForLeader(t, time.Minute, voter, standby, stateless)
		if got := standby.NoLeaderAdvice(); got != "" {
			t.Errorf("advice with a leader: %s", got)
		}

		if err := voter.stop(); err != nil {
			t.Fatal(err)
		}
		for n, want := range map[*node]string{standby: "up to term 2,", stateless: "restore a backup"} {
			n.waitFor("advice with the voter's address and "+want, time.Minute, func(Snapshot) bool {
				got := n.NoLeaderAdvice()
				return strings.Contains(got, "10.0.0.1:9898") && strings.Contains(got, want)
			})
		}
	})
}

func TestNoRecoveryIsAdvisedDuringAnElection(t *testing.T) {
	alive := ServerStats{Voter: true, State: Alive}
	stats := Stats{Servers: []ServerStats{alive, alive, {Voter: true, State: Dead}}}
	if got := adviceWithLog("a", stats, 2); strings.Contains(got, "recover") {
		t.Errorf("advice with two of three voters: %s", got)
	}
}

func TestAdviceAfterChangedAddresses(t *testing.T) {
	restored := ServerStats{ID: "b", Addr: string(raft.NewInmemAddr()), Voter: true, State: Dead}
	stats := Stats{Servers: []ServerStats{{Voter: true, State: Alive}, restored}}
	if got := adviceWithLog("a", stats, 2); !strings.Contains(got, "--join") || strings.Contains(got, restored.Addr) {
		t.Errorf("advice about a restored voter without an address: %s", got)
	}
}
