package jobnet

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Each node has its own nftables table that blocks its jobs from a list of addresses. The table recognizes job
// traffic by the bridge that it arrives on. Its chain runs in prerouting, before destination NAT and before the
// routing decision, so it sees the original destination and covers both local and remote addresses. The rules of
// Docker and of the host's firewall run later and cannot undo a rejection.

const (
	tablePrefix  = "narwhal_"
	bridgeOption = "com.docker.network.bridge.name"
	nftTimeout   = 10 * time.Second

	// staleTableAge is the age at which a table's node is assumed to be gone. Running nodes rewrite their tables
	// periodically.
	staleTableAge = time.Hour
)

var errForeignNetns = errors.New("the Docker engine's networks are in another network namespace, as with a rootless engine")

// Firewall maintains a node's nftables table.
type Firewall struct {
	api      *client.Client
	scope    label.Scope
	rootless func(context.Context) (bool, error)
	log      *slog.Logger

	lastBridges atomic.Pointer[[]string] // the bridges in the last Set; nil if there was none
	mu          sync.Mutex               // held while the table is written or removed
}

// NewFirewall returns a node's Firewall. rootless reports whether the engine is rootless.
func NewFirewall(
	api *client.Client, scope label.Scope, rootless func(context.Context) (bool, error), log *slog.Logger,
) *Firewall {
	return &Firewall{api: api, scope: scope, rootless: rootless, log: log}
}

// nftTable describes a node's nftables table.
type nftTable struct {
	table    string
	written  time.Time
	bridges  []string // a name may end in the wildcard *
	tcp, udp []netip.AddrPort
}

// dropTableScript returns an nft script that deletes a table. It also succeeds if the table does not exist.
func dropTableScript(table string) string {
	return fmt.Sprintf("table inet %[1]s\ndelete table inet %[1]s\n", table)
}

// String returns an nft script that atomically creates or replaces the table.
func (t nftTable) String() string {
	var s strings.Builder
	s.WriteString(dropTableScript(t.table))
	fmt.Fprintf(&s, "table inet %s {\n\tchain at_%d {\n\t}\n\tchain closed {\n", t.table, t.written.Unix())
	writeRejectRules(&s, "tcp", "reject with tcp reset", t.tcp)
	writeRejectRules(&s, "udp", "reject", t.udp)
	s.WriteString("\t}\n\tchain jobs {\n\t\ttype filter hook prerouting priority -160; policy accept;\n")
	for _, b := range t.bridges {
		fmt.Fprintf(&s, "\t\tiifname \"%s\" goto closed\n", b)
	}
	s.WriteString("\t}\n}\n")
	return s.String()
}

func writeRejectRules(s *strings.Builder, protocol, verdict string, addrs []netip.AddrPort) {
	families := map[string][]string{}
	for _, a := range addrs {
		addr := a.Addr().Unmap().WithZone("") // a zone could inject arbitrary text
		switch {
		case addr.Is4():
			families["ip"] = append(families["ip"], fmt.Sprintf("%s . %d", addr, a.Port()))
		case addr.Is6():
			families["ip6"] = append(families["ip6"], fmt.Sprintf("%s . %d", addr, a.Port()))
		}
	}
	for _, family := range []string{"ip", "ip6"} {
		if set := families[family]; len(set) > 0 {
			slices.Sort(set)
			fmt.Fprintf(s, "\t\t%s daddr . %s dport { %s } %s\n", family, protocol, strings.Join(slices.Compact(set), ", "), verdict)
		}
	}
}

var invalidTableChars = lazyregexp.New("[^a-z0-9]")

func tableName(node fsm.NodeID) string {
	return tablePrefix + invalidTableChars.ReplaceAllString(string(node), "_")
}

// bridgePrefix returns the prefix of a node's bridge names, which is unique to the node.
func bridgePrefix(node fsm.NodeID) string {
	sum := sha256.Sum256([]byte(node))
	return "nwl" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:5])
}

// newBridgeName returns a random bridge name for a node. It has 15 characters, the kernel's limit.
func newBridgeName(node fsm.NodeID) string {
	return bridgePrefix(node) + strings.ToLower(rand.Text()[:7])
}

// bridges returns name patterns that match the node's current and future bridges. Networks from older releases have
// bridge names that the engine chose, so those are listed individually.
func (f *Firewall) bridges(ctx context.Context) ([]string, error) {
	rootless, err := f.rootless(ctx)
	if err != nil {
		return nil, err
	}
	if rootless {
		return nil, errForeignNetns
	}
	found, err := f.api.NetworkList(ctx, client.NetworkListOptions{Filters: f.scope.Filter()})
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	names := []string{bridgePrefix(f.scope.Node) + "*"}
	for _, n := range found.Items {
		name := cmp.Or(n.Options[bridgeOption], "br-"+n.ID[:12])
		if n.Options[bridgeOption] == "" {
			names = append(names, name)
		}
		if n.Labels[label.Role] != label.RoleNode { // an attempt's network may have been removed since
			continue
		}
		if _, err := net.InterfaceByName(name); err != nil {
			return nil, errForeignNetns
		}
	}
	return names, nil
}

// Set rejects connections from this node's jobs to exactly the given addresses. The rules stay in effect
// until the next call, or until Clear.
func (f *Firewall) Set(ctx context.Context, tcp, udp []netip.AddrPort) error {
	bridges, err := f.bridges(ctx)
	last := f.lastBridges.Load()
	if err != nil && last != nil && !errors.Is(err, errForeignNetns) {
		bridges, err = *last, nil // the engine is down; the last list still covers all bridges
	}
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil { // Clear may already have removed the table
		return ctx.Err()
	}
	table := nftTable{table: tableName(f.scope.Node), written: time.Now(), bridges: bridges, tcp: tcp, udp: udp}
	if _, err := nft(ctx, table.String(), "-f", "-"); err != nil {
		return err
	}
	f.lastBridges.Store(&bridges)
	if last == nil {
		f.cleanUp(ctx)
	}
	return nil
}

// cleanUp removes the stale tables. If the node stops before that, it leaves them to the next start.
func (f *Firewall) cleanUp(ctx context.Context) {
	if err := dropStaleTables(ctx); err != nil && ctx.Err() == nil {
		f.log.Warn("cannot remove stale nftables tables of other nodes", "error", err)
	}
}

// WasSet reports whether this process has written the table.
func (f *Firewall) WasSet() bool { return f.lastBridges.Load() != nil }

// Clear removes the rules of Set, including those from an earlier narwhal process.
func (f *Firewall) Clear(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, err := nft(ctx, dropTableScript(tableName(f.scope.Node)), "-f", "-")
	return err
}

// CheckFirewall returns an error if Set would not work on this host. It leaves no rules behind.
func CheckFirewall(ctx context.Context, rootless bool) error {
	if rootless {
		return errForeignNetns
	}
	any4 := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:1")}
	probe := nftTable{table: tablePrefix + "probe", bridges: []string{"nwl"}, tcp: any4, udp: any4}
	_, err := nft(ctx, probe.String()+dropTableScript(probe.table), "-f", "-")
	return err
}

var tablePattern = lazyregexp.New(`table inet ` + tablePrefix + `([a-z0-9]+) \{\n\tchain at_(\d+) \{`)

// dropStaleTables removes the tables of nodes that no longer run on this host. A table is stale if it has not been
// written for staleTableAge and its node has no bridge.
func dropStaleTables(ctx context.Context) error {
	list, err := nft(ctx, "", "list", "chains", "inet")
	if err != nil {
		return err
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	for _, m := range tablePattern.FindAllStringSubmatch(list, -1) {
		node := fsm.NodeID(m[1])
		written, err := strconv.ParseInt(m[2], 10, 64)
		if err != nil || time.Since(time.Unix(written, 0)) < staleTableAge ||
			slices.ContainsFunc(interfaces, func(i net.Interface) bool { return strings.HasPrefix(i.Name, bridgePrefix(node)) }) {
			continue
		}
		if _, err := nft(ctx, dropTableScript(tableName(node)), "-f", "-"); err != nil {
			return err
		}
	}
	return nil
}

// nft runs the nft program with the given standard input, and returns its output.
func nft(ctx context.Context, stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nft", args...)
	cmd.Env, cmd.Stdin = []string{}, strings.NewReader(stdin)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if first, _, _ := strings.Cut(stderr.String(), "\n"); err != nil && first != "" {
		err = fmt.Errorf("%w: %s", err, first)
	}
	if err != nil {
		return "", fmt.Errorf("update the host's firewall: nft: %w", err)
	}
	return string(out), nil
}
