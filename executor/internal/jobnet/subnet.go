package jobnet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

const (
	// jobBits is the prefix length of an attempt's network. It has room for 13 containers.
	jobBits = 28
	// nodeBits is the prefix length of the node's shared network. It has room for 1,021 containers.
	nodeBits = 22
	// minPoolBits is the prefix length of the smallest allowed pool, which is twice the size of the node's shared
	// network.
	minPoolBits = 21
)

var errPoolFull = errors.New("no addresses are left for this node's job networks; set a larger range with --job-networks")

// CheckPool returns an error if p cannot be used as the address range for job networks.
func CheckPool(p netip.Prefix) error {
	if !p.Addr().Is4() || p.Bits() > minPoolBits || p.Bits() < 8 {
		return fmt.Errorf("the address range for job networks, %s, must be an IPv4 prefix from /8 to /%d", p, minPoolBits)
	}
	return nil
}

// subnetPool allocates subnets. The engine's default pools suffice for only 31 networks.
type subnetPool struct {
	prefix netip.Prefix
	next   uint32 // address at which the next search starts
}

// newSubnetPool returns a pool whose first subnet depends on name, so that nodes that share an engine rarely try the
// same one.
func newSubnetPool(prefix netip.Prefix, name string) *subnetPool {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(name))
	size := uint32(1) << (32 - prefix.Bits())
	return &subnetPool{prefix: prefix.Masked(), next: toNumber(prefix.Masked().Addr()) + hash.Sum32()%size}
}

// allocate returns a subnet that does not overlap any prefix in used.
func (p *subnetPool) allocate(bits int, used []netip.Prefix) (netip.Prefix, error) {
	var (
		step   = uint32(1) << (32 - bits)
		size   = uint32(1) << (32 - p.prefix.Bits())
		first  = toNumber(p.prefix.Addr())
		offset = (p.next - first) / step * step
	)
	for tried := uint32(0); tried < size; tried += step {
		candidate := netip.PrefixFrom(toAddr(first+(offset+tried)%size), bits)
		if !overlapsAny(candidate, used) {
			p.next = first + (offset+tried+step)%size
			return candidate, nil
		}
	}
	return netip.Prefix{}, errPoolFull
}

func overlapsAny(p netip.Prefix, list []netip.Prefix) bool {
	return slices.ContainsFunc(list, p.Overlaps)
}

func toNumber(a netip.Addr) uint32 {
	four := a.As4()
	return binary.BigEndian.Uint32(four[:])
}

func toAddr(n uint32) netip.Addr {
	var four [4]byte
	binary.BigEndian.PutUint32(four[:], n)
	return netip.AddrFrom4(four)
}

// hostNetworks returns the networks that this host has an address in or a route to. The engine does not check them
// when it is given an explicit subnet.
func hostNetworks() []netip.Prefix {
	var nets []netip.Prefix
	addrs, err := net.InterfaceAddrs()
	if err == nil {
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() {
				nets = append(nets, p.Masked())
			}
		}
	}
	table, err := os.ReadFile("/proc/net/route")
	if err != nil {
		return nets
	}
	for line := range strings.Lines(string(table)) {
		if p, ok := parseRoute(strings.Fields(line)); ok {
			nets = append(nets, p)
		}
	}
	return nets
}

// parseRoute parses a line of /proc/net/route, whose numbers are in host byte order. It skips the default route,
// which would overlap every subnet.
func parseRoute(fields []string) (netip.Prefix, bool) {
	if len(fields) < 8 {
		return netip.Prefix{}, false
	}
	dest, err1 := strconv.ParseUint(fields[1], 16, 32)
	mask, err2 := strconv.ParseUint(fields[7], 16, 32)
	if err1 != nil || err2 != nil || mask == 0 {
		return netip.Prefix{}, false
	}
	var addr, ones [4]byte
	binary.NativeEndian.PutUint32(addr[:], uint32(dest))
	binary.NativeEndian.PutUint32(ones[:], uint32(mask))
	bits, _ := net.IPMask(ones[:]).Size()
	return netip.PrefixFrom(netip.AddrFrom4(addr), bits).Masked(), true
}
