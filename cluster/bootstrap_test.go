package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/internal/lib/bootstraptoken"
)

// startingNode is a node whose Join runs in the background.
type startingNode struct {
	*node
	joined chan error
}

// startEmpty starts the host 10.0.0.N with an empty disk. Its join hosts are the first three.
func startEmpty(t *testing.T, network *Memory, token string, host int) startingNode {
	cfg := virtualConfig(t, network, fmt.Sprint("10.0.0.", host))
	cfg.Join = []string{"10.0.0.2", "10.0.0.1", "10.0.0.3"}
	cfg.Token = token
	n := startingNode{open(t, cfg), make(chan error, 1)}

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var joining sync.WaitGroup
	joining.Go(func() {
		defer cancel()
		n.joined <- n.Join(ctx)
	})
	t.Cleanup(n.Close)
	t.Cleanup(joining.Wait) // Join writes to the data directory
	return n
}

func (n startingNode) joinError() string {
	text, _ := os.ReadFile(filepath.Join(n.cfg.DataDir, "join-error"))
	return string(text)
}

// awaitCluster runs the node once it has an identity, and returns its cluster's ID.
func (n startingNode) awaitCluster() string {
	n.t.Helper()
	if err := <-n.joined; err != nil {
		n.t.Fatal(err)
	}
	if reason := n.joinError(); reason != "" {
		n.t.Errorf("a member has the join error %q", reason)
	}

	n.run()
	return n.Identity().ClusterID
}

func wantCluster(t *testing.T, want string, nodes ...startingNode) {
	t.Helper()
	for _, n := range nodes {
		if got := n.awaitCluster(); got != want {
			t.Fatalf("%s is in cluster %s, want %s", n.cfg.Offer.Name, got, want)
		}
	}
}

func wantWaiting(t *testing.T, nodes ...startingNode) {
	t.Helper()
	time.Sleep(3 * handshakeTimeout)
	for _, n := range nodes {
		if len(n.joined) > 0 {
			t.Fatalf("%s has stopped waiting: %v", n.cfg.Offer.Name, <-n.joined)
		}
		if n.joinError() == "" {
			t.Errorf("%s has not saved why it waits", n.cfg.Offer.Name)
		}
	}
}

func isolate(network *Memory, ip string) {
	network.Partition(func(from, to string) bool { return from == ip && to != ip })
}

func TestVirtualBootstrapCreatesOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		token := bootstraptoken.New()

		// A majority is not enough.
		isolate(network, "10.0.0.3")
		c := startEmpty(t, network, token, 3)
		b := startEmpty(t, network, token, 2)
		a := startEmpty(t, network, token, 1)
		wantWaiting(t, a, b, c)

		network.Partition(nil)
		id := a.awaitCluster()
		wantCluster(t, id, b, c)
		c.waitForVoters(3, time.Minute)

		// The first node loses its disk, and gets the state back.
		waitForLeader(t, time.Minute, a.node, b.node, c.node).mustApply("kept")
		if err := a.stop(); err != nil {
			t.Fatal(err)
		}
		a = startEmpty(t, network, token, 1)
		wantCluster(t, id, a)
		a.waitFor("the entry", 2*time.Minute, func(Snapshot) bool { return len(a.journal.all()) == 1 })

		// Two nodes lose their disks, and cannot reach the third, which restarts.
		if err := errors.Join(a.stop(), b.stop(), c.stop()); err != nil {
			t.Fatal(err)
		}
		isolate(network, "10.0.0.3")
		start(t, c.cfg)
		a = startEmpty(t, network, token, 1)
		b = startEmpty(t, network, token, 2)
		wantWaiting(t, a, b)

		network.Partition(nil)
		wantCluster(t, id, a, b)
	})
}

// An unlisted node must not join a cluster that only one listed host knows, because that host may lose its disk.
func TestVirtualBootstrapWithUnlistedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		token := bootstraptoken.New()
		a := startEmpty(t, network, token, 1)
		b := startEmpty(t, network, token, 2)
		c := startEmpty(t, network, token, 3)
		if err := <-a.joined; err != nil {
			t.Fatal(err)
		}

		network.Partition(func(from, _ string) bool { return from == "10.0.0.2" || from == "10.0.0.3" })
		a.run()
		unlisted := startEmpty(t, network, token, 4)
		wantWaiting(t, unlisted)

		if err := a.stop(); err != nil {
			t.Fatal(err)
		}
		network.Partition(nil)
		wantCluster(t, startEmpty(t, network, token, 1).awaitCluster(), b, c, unlisted)
	})
}

func TestVirtualWaitingNodeRejectsOtherClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		startEmpty(t, network, bootstraptoken.New(), 1)
		client := network.Host("10.0.0.2")

		_, err := fetchBootstrapStatus(t.Context(), client, "10.0.0.1:9898", randomBytes(secretSize))
		if !errors.Is(err, ErrTokenRefused) {
			t.Errorf("with another token: %v, want ErrTokenRefused", err)
		}
		if fetchChain(t.Context(), client, "10.0.0.1:9898") != nil {
			t.Error("a node with a join token would see the certificate of another cluster, and exit")
		}
	})
}

func TestBootstrapTokenNeedsJoinHosts(t *testing.T) {
	cfg := virtualConfig(t, NewMemory(), "10.0.0.1")
	cfg.Token = bootstraptoken.New()
	if _, err := Open(cfg, &journal{}, testLog(t)); !errors.Is(err, ErrToken) {
		t.Errorf("Open = %v, want ErrToken", err)
	}
}

// The package starts a node when it is installed, so a host can have its own cluster before it gets the token.
func TestBootstrapTokenOnMemberOfAnotherCluster(t *testing.T) {
	id, err := newClusterIdentity()
	if err != nil {
		t.Fatal(err)
	}

	c := &Cluster{cfg: Config{Token: bootstraptoken.New()}}
	if err := c.checkToken(id); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("got %v, want ErrWrongCluster", err)
	}

	id.RetiredCAs = [][]byte{id.CACert}
	if err := c.checkToken(id); err != nil {
		t.Errorf("after a key rotation: %v", err)
	}
}

func TestChooseFounder(t *testing.T) {
	// Each field is PROCESS:WAITING, with a letter for each process. The processes x and y cannot vote.
	for name, test := range map[string]struct{ statuses, want string }{
		"all agree":             {"a:abc b:abc c:abc", "a"},
		"the first cannot vote": {"x:xb b:xb", "b"},
		"none can vote":         {"x:xy y:xy", ""},
		"one host":              {"a:a", ""},
		"two names of one node": {"a:aa a:aa", ""},
		"one is joining":        {"a:abc b: c:abc", ""},
		"one has restarted":     {"a:abd b:abc d:abd", ""},
		"overlapping lists":     {"a:ab b:cb", ""},
		"another order":         {"a:ab b:ba", ""},
	} {
		var statuses []bootstrapStatus
		for field := range strings.FieldsSeq(test.statuses) {
			process, waiting, _ := strings.Cut(field, ":")
			statuses = append(statuses,
				bootstrapStatus{Process: process, CanVote: process < "x", Waiting: strings.Split(waiting, "")})
		}

		got := ""
		if i, err := chooseFounder(processesOf(statuses), statuses); err == nil {
			got = statuses[i].Process
		}
		if got != test.want {
			t.Errorf("%s: the founder is %q, want %q", name, got, test.want)
		}
	}
}
