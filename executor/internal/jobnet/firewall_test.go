package jobnet

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

func addrPorts(list ...string) (ps []netip.AddrPort) {
	for _, s := range list {
		ps = append(ps, netip.MustParseAddrPort(s))
	}
	return ps
}

// TestNFTTable checks the generated script, and that node IDs and address zones cannot inject nft commands.
func TestNFTTable(t *testing.T) {
	needs.Root(t)
	needs.Packages(t, "network")
	table := nftTable{
		table: tableName("n-1; flush ruleset\n"), written: time.Unix(1700000000, 0), bridges: []string{"nwlabcde*", "br-0123456789ab"},
		tcp: append(addrPorts("10.0.0.2:9898", "10.0.0.1:9797", "[::ffff:10.0.0.1]:9797", "[fd00::1]:9797", "[fe80::1%} flush ruleset]:9898"), netip.AddrPort{}),
		udp: addrPorts("[fd00::1]:9898"),
	}
	const want = `table inet narwhal_n_1__flush_ruleset_
delete table inet narwhal_n_1__flush_ruleset_
table inet narwhal_n_1__flush_ruleset_ {
	chain at_1700000000 {
	}
	chain closed {
		ip daddr . tcp dport { 10.0.0.1 . 9797, 10.0.0.2 . 9898 } reject with tcp reset
		ip6 daddr . tcp dport { fd00::1 . 9797, fe80::1 . 9898 } reject with tcp reset
		ip6 daddr . udp dport { fd00::1 . 9898 } reject
	}
	chain jobs {
		type filter hook prerouting priority -160; policy accept;
		iifname "nwlabcde*" goto closed
		iifname "br-0123456789ab" goto closed
	}
}
`
	if got := table.String(); got != want {
		t.Errorf("got\n%s", got)
	}
	if _, err := nft(t.Context(), table.String()+dropTableScript(table.table), "-f", "-"); err != nil {
		t.Errorf("nft rejected the script: %v", err)
	}
}

func TestBridgeNames(t *testing.T) {
	const node = "0123456789abcdef"
	a, b := newBridgeName(node), newBridgeName(node)
	if a == b || len(a) != 15 || !strings.HasPrefix(a, bridgePrefix(node)) || strings.HasPrefix(a, bridgePrefix("another")) {
		t.Errorf("got %s and %s", a, b)
	}
}

// TestDropStaleTables checks that a table is removed only if it is old and its node has no bridge.
func TestDropStaleTables(t *testing.T) {
	needs.Packages(t, "network")
	needs.Root(t)
	old := time.Now().Add(-2 * staleTableAge)
	used := fsm.NodeID("0000feed00000001")
	bridge := bridgePrefix(used) + "test"
	if out, err := exec.Command("ip", "link", "add", bridge, "type", "bridge").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer func() { _ = exec.Command("ip", "link", "delete", bridge).Run() }()
	for _, c := range []struct {
		node        fsm.NodeID
		written     time.Time
		wantRemoved bool
	}{{used, old, false}, {"0000feed00000002", time.Now(), false}, {"0000feed00000003", old, true}} {
		table := nftTable{table: tableName(c.node), written: c.written, bridges: []string{bridgePrefix(c.node) + "*"}, tcp: addrPorts("192.0.2.1:1")}
		if _, err := nft(t.Context(), table.String(), "-f", "-"); err != nil {
			t.Fatal(err)
		}
		if err := dropStaleTables(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, err := nft(t.Context(), "delete table inet "+table.table+"\n", "-f", "-")
		if _, gone := errors.AsType[*exec.ExitError](err); gone != c.wantRemoved {
			t.Errorf("node %s: table removed = %t (%v)", c.node, gone, err)
		}
	}
}

func TestCleanUpWarnsUnlessNodeStops(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // without nft
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for ctx, want := range map[context.Context]bool{t.Context(): true, stopped: false} {
		var log strings.Builder
		f := Firewall{log: slog.New(slog.NewTextHandler(&log, nil))}
		f.cleanUp(ctx)
		if warned := log.Len() > 0; warned != want {
			t.Errorf("with the context's error %v, the log is %q", ctx.Err(), log.String())
		}
	}
}
