package discovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/mdns"
	"golang.org/x/sync/errgroup"
)

const (
	queryTime     = time.Second // how long one query collects responses
	maxResponses  = 1024        // for one query on one link
	maxChecks     = 64          // concurrent
	maxRejections = 3           // listed in an error
)

// Check returns nil if the node at host:port belongs to the wanted cluster. It is called concurrently.
type Check func(ctx context.Context, addr string) error

// NotFoundError is returned when no node has passed the check.
type NotFoundError struct {
	Interfaces []string         // the names of the interfaces that were queried
	Rejected   map[string]error // the nodes that responded, by address
}

func (e *NotFoundError) Error() string {
	interfaces := strings.Join(e.Interfaces, ", ")
	if len(e.Rejected) == 0 {
		return "no node responded to mDNS on " + interfaces
	}
	var reasons []string
	for i, addr := range slices.Sorted(maps.Keys(e.Rejected)) {
		if i == maxRejections {
			reasons = append(reasons, fmt.Sprintf("and %d more", len(e.Rejected)-i))
			break
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", addr, e.Rejected[addr]))
	}
	return fmt.Sprintf("no node on %s matches the token (%s)", interfaces, strings.Join(reasons, "; "))
}

// Find returns the addresses of the nodes that respond to an mDNS query and pass check. It queries the interface that
// has the address from, or all interfaces if from is unspecified. If it finds none within timeout, it returns a
// *NotFoundError. It returns ErrNoLink without sending anything if from is a loopback address.
func Find(ctx context.Context, from netip.Addr, timeout time.Duration, check Check) ([]string, error) {
	links, err := linksOf(from)
	if err != nil {
		return nil, err
	}
	if len(links) == 0 {
		return nil, ErrNoLink
	}
	notFound := &NotFoundError{Rejected: make(map[string]error)}
	for _, l := range links {
		notFound.Interfaces = append(notFound.Interfaces, l.iface.Name)
	}
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); {
		candidates, err := queryAll(links)
		if err != nil {
			return nil, err
		}
		accepted := checkAll(ctx, candidates, check, notFound.Rejected)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if len(accepted) > 0 {
			return accepted, nil
		}
	}
	return nil, notFound
}

// queryAll queries the links concurrently. It fails only if no link can be queried.
func queryAll(links []link) ([]string, error) {
	found, errs := make([][]string, len(links)), make([]error, len(links))
	var wait sync.WaitGroup
	for i, l := range links {
		wait.Go(func() { found[i], errs[i] = query(l) })
	}
	wait.Wait()
	if !slices.Contains(errs, nil) {
		return nil, errors.Join(errs...)
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(found...)))), nil
}

func query(l link) ([]string, error) {
	entries := make(chan *mdns.ServiceEntry, maxResponses)
	err := mdns.Query(&mdns.QueryParam{
		Service: service, Domain: domain, Timeout: queryTime, Interface: &l.iface, Entries: entries,
		WantUnicastResponse: true, DisableIPv6: true, Logger: log.New(io.Discard, "", 0),
	})
	if err != nil {
		return nil, fmt.Errorf("send an mDNS query on %s, which needs a default route or one for 224.0.0.251: %w",
			l.iface.Name, err)
	}
	close(entries) // Query changes the entries until it returns
	var addrs []string
	for entry := range entries {
		if addr, ok := l.candidate(entry); ok {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// candidate returns the address of a narwhal node on the link. The client also reports the responses for other
// services. An address outside the subnet is ignored, so that a response cannot direct this host to another network.
func (l link) candidate(entry *mdns.ServiceEntry) (addr string, ok bool) {
	ip, _ := netip.AddrFromSlice(entry.AddrV4.To4())
	if !strings.HasSuffix(entry.Name, "."+service+"."+domain) || !l.contains(ip) {
		return "", false
	}
	return netip.AddrPortFrom(ip, uint16(entry.Port)).String(), true
}

// checkAll returns the candidates that pass check, and adds the others to rejected.
func checkAll(ctx context.Context, candidates []string, check Check, rejected map[string]error) (accepted []string) {
	errs := make([]error, len(candidates))
	var group errgroup.Group
	group.SetLimit(maxChecks)
	for i, addr := range candidates {
		group.Go(func() error {
			errs[i] = check(ctx, addr)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	for i, addr := range candidates {
		if errs[i] == nil {
			accepted = append(accepted, addr)
		} else {
			rejected[addr] = errs[i]
		}
	}
	return accepted
}
