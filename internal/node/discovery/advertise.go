package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/hashicorp/mdns"
	"github.com/miekg/dns"
)

// ErrNoLink is returned when an address is on no interface that can carry mDNS.
var ErrNoLink = errors.New("the address is on no network interface with IPv4 and multicast")

// maxPacket is the size limit of an mDNS message, from RFC 6762, section 17.
const maxPacket = 9000

// Advertise answers mDNS queries with a node's ID and cluster address, on the interface that has this address. It
// returns nil when ctx is done. It returns ErrNoLink without opening a socket if addr is a loopback address.
func Advertise(ctx context.Context, nodeID string, addr netip.AddrPort) error {
	links, err := linksOf(addr.Addr())
	if err != nil {
		return err
	}
	if len(links) == 0 {
		return ErrNoLink
	}
	zone, err := newZone(nodeID, addr)
	if err != nil {
		return err
	}
	conn, err := net.ListenMulticastUDP("udp4", &links[0].iface, &net.UDPAddr{IP: net.IPv4(224, 0, 0, 251), Port: 5353})
	if err != nil {
		return err
	}
	return respond(ctx, conn, links[0], zone)
}

func newZone(nodeID string, addr netip.AddrPort) (*mdns.MDNSService, error) {
	return mdns.NewMDNSService(nodeID, service, domain, "narwhal-"+nodeID+"."+domain, int(addr.Port()),
		[]net.IP{addr.Addr().AsSlice()}, []string{"txtvers=1"})
}

// respond answers the queries that come from the link's subnets, and closes conn. It replaces mdns.Server, which
// answers any sender and so lets a host on the internet use the node to amplify traffic.
func respond(ctx context.Context, conn *net.UDPConn, l link, zone mdns.Zone) error {
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	packet := make([]byte, maxPacket)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(packet)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read mDNS query: %w", err)
		}
		if !l.contains(from.Addr().Unmap()) {
			continue
		}
		if response := answer(packet[:n], zone); response != nil {
			_, _ = conn.WriteToUDPAddrPort(response, from) // the client repeats its query
		}
	}
}

// answer returns the response to the first question in a packet that the zone has records for, or nil.
func answer(packet []byte, zone mdns.Zone) []byte {
	var query dns.Msg
	if query.Unpack(packet) != nil || query.Response || query.Opcode != dns.OpcodeQuery {
		return nil
	}
	for _, question := range query.Question {
		response := dns.Msg{
			MsgHdr:   dns.MsgHdr{Id: query.Id, Response: true, Authoritative: true},
			Question: []dns.Question{question}, Answer: zone.Records(question), Compress: true,
		}
		if len(response.Answer) == 0 {
			continue
		}
		if packed, err := response.Pack(); err == nil {
			return packed
		}
	}
	return nil
}
