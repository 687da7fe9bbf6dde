package engine

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/portrelay"
)

// relayDNS gives the engine the job's resolver, which knows the job's services, and returns the engine's resolv.conf.
// That resolver is on the job's loopback interface, which the engine's containers cannot reach.
func relayDNS(relays *portrelay.Group) (string, error) {
	text, err := os.ReadFile("/etc/resolv.conf")
	if err != nil {
		return "", err
	}
	resolvConf, server := rewriteResolvConf(string(text))
	if !server.IsValid() {
		return resolvConf, nil
	}

	resolver := portrelay.To(netip.AddrPortFrom(server, 53).String())
	_, errUDP := relays.Listen("udp", net.ParseIP(jobAddress), 53, resolver)
	_, errTCP := relays.Listen("tcp", net.ParseIP(jobAddress), 53, resolver)
	return resolvConf, errors.Join(errUDP, errTCP)
}

// rewriteResolvConf replaces the first name server on loopback with the relay, and returns that server. It also removes the
// option ndots, with which dockerd would not forward a name without a dot, such as a service's.
func rewriteResolvConf(text string) (rewritten string, server netip.Addr) {
	var out strings.Builder
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		switch {
		case len(fields) < 2:
		case fields[0] == "options":
			fields = slices.DeleteFunc(fields, func(option string) bool { return strings.HasPrefix(option, "ndots:") })
		case fields[0] == "nameserver" && !server.IsValid():
			if address, err := netip.ParseAddr(fields[1]); err == nil && address.IsLoopback() {
				server = address
				fields[1] = jobAddress
			}
		}

		if len(fields) > 1 {
			out.WriteString(strings.Join(fields, " ") + "\n")
		}
	}
	return out.String(), server
}
