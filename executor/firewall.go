package executor

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"

	"github.com/codepr/narwhal/fsm"
)

// A node's jobs are kept off addresses by an nftables table of the node's own. It knows the
// jobs by the bridges that their packets come from, and sees these before anybody has
// changed where they go, and before it is known whether that is this machine or another:
// whatever Docker and the machine's own firewall do comes later, and lets nothing through again.

const (
	tablePrefix  = "narwhal_"
	bridgeOption = "com.docker.network.bridge.name"
	nftTimeout   = 10 * time.Second

	// deserted is how long ago a table was written whose node is taken for gone. Those that
	// run write theirs again and again.
	staleTableAge = time.Hour
)

var errForeignNetns = errors.New("the Docker engine has its networks elsewhere, as a rootless one does")

// wall is the text of a table.
type nftTable struct {
	table    string
	written  time.Time
	bridges  []string // may end with *
	tcp, udp []netip.AddrPort
}

// drop removes a table, whether it is there or not.
func dropTableScript(table string) string {
	return fmt.Sprintf("table inet %[1]s\ndelete table inet %[1]s\n", table)
}

// String is what nft reads. It takes the place of an earlier table in one go.
func (w nftTable) String() string {
	var s strings.Builder
	s.WriteString(dropTableScript(w.table))
	fmt.Fprintf(&s, "table inet %s {\n\tchain at_%d {\n\t}\n\tchain closed {\n", w.table, w.written.Unix())
	writeRejectRules(&s, "tcp", "reject with tcp reset", w.tcp)
	writeRejectRules(&s, "udp", "reject", w.udp)
	s.WriteString("\t}\n\tchain jobs {\n\t\ttype filter hook prerouting priority -160; policy accept;\n")
	for _, b := range w.bridges {
		fmt.Fprintf(&s, "\t\tiifname \"%s\" goto closed\n", b)
	}
	s.WriteString("\t}\n}\n")
	return s.String()
}

func writeRejectRules(s *strings.Builder, protocol, verdict string, all []netip.AddrPort) {
	families := map[string][]string{}
	for _, a := range all {
		addr := a.Addr().Unmap().WithZone("") // a zone is any text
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

var invalidTableChars = regexp.MustCompile("[^a-z0-9]")

func tableName(node fsm.NodeID) string {
	return tablePrefix + invalidTableChars.ReplaceAllString(string(node), "_")
}

// bridgesOf begins the names of a node's bridges, and of no other's.
func bridgePrefix(node fsm.NodeID) string {
	sum := sha256.Sum256([]byte(node))
	return "nwl" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:5])
}

// newBridge is a name for a bridge of the node's, 15 characters as the kernel has them at most.
func (d *Docker) newBridgeName() string {
	return bridgePrefix(d.cfg.Node) + strings.ToLower(rand.Text()[:7])
}

// bridges are those that the node's jobs are on, and will be. Networks that an earlier narwhal
// has made have the engine's names.
func (d *Docker) bridges(ctx context.Context) ([]string, error) {
	engine, err := d.engine(ctx)
	if err != nil {
		return nil, err
	}
	if engine.Rootless {
		return nil, errForeignNetns
	}
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: d.nodeFilter()})
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	names := []string{bridgePrefix(d.cfg.Node) + "*"}
	for _, n := range found {
		name := cmp.Or(n.Options[bridgeOption], "br-"+n.ID[:12])
		if n.Options[bridgeOption] == "" {
			names = append(names, name)
		}
		if n.Labels[labelRole] != roleNode { // it may be gone by now
			continue
		}
		if _, err := net.InterfaceByName(name); err != nil {
			return nil, errForeignNetns
		}
	}
	return names, nil
}

// KeepOff has connections of this node's jobs refused that go to one of these addresses,
// and to no other, until it is called again or RemoveNetwork finds no job.
func (d *Docker) SetFirewall(ctx context.Context, tcp, udp []netip.AddrPort) error {
	bridges, err := d.bridges(ctx)
	last := d.nets.firewalled.Load()
	if err != nil && last != nil && !errors.Is(err, errForeignNetns) {
		bridges, err = *last, nil // while the engine is away; nobody makes networks of the old kind any more
	}
	if err != nil {
		return err
	}
	d.nets.firewallMu.Lock()
	defer d.nets.firewallMu.Unlock()
	if ctx.Err() != nil { // RemoveNetwork may have been there
		return ctx.Err()
	}
	w := nftTable{table: tableName(d.cfg.Node), written: time.Now(), bridges: bridges, tcp: tcp, udp: udp}
	if _, err := nft(ctx, w.String(), "-f", "-"); err != nil {
		return err
	}
	d.nets.firewalled.Store(&bridges)
	if last == nil {
		if err := dropStaleTables(ctx); err != nil {
			d.log.Warn("nftables tables of nodes that are gone may be left", "error", err)
		}
	}
	return nil
}

// KeepOffNothing takes back what KeepOff did, also an earlier narwhal's.
func (d *Docker) ClearFirewall(ctx context.Context) error {
	d.nets.firewallMu.Lock()
	defer d.nets.firewallMu.Unlock()
	_, err := nft(ctx, dropTableScript(tableName(d.cfg.Node)), "-f", "-")
	return err
}

// CanKeepOff reports why KeepOff would not work on this machine. It leaves nothing.
func CheckFirewall(ctx context.Context, e Engine) error {
	if e.Rootless {
		return errForeignNetns
	}
	any4 := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:1")}
	probe := nftTable{table: tablePrefix + "probe", bridges: []string{"nwl"}, tcp: any4, udp: any4}
	_, err := nft(ctx, probe.String()+dropTableScript(probe.table), "-f", "-")
	return err
}

var tablePattern = regexp.MustCompile(`table inet ` + tablePrefix + `([a-z0-9]+) \{\n\tchain at_(\d+) \{`)

// dropDeserted removes the tables of nodes that were on this machine and will not come back: what
// nobody has written for long, and nobody's packets come to.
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

// nft runs the program of that name, which is given text by its input.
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
		return "", fmt.Errorf("write to the machine's firewall: nft: %w", err)
	}
	return string(out), nil
}
