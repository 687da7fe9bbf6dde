package dockerproxy

// This file tells the job's supervisor which ports the job's containers publish. A request that starts or stops a
// container returns only after the supervisor has handled the change, so the next command finds the port.

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	portsPath = "/narwhal/ports"
	// syncTimeout limits how long a change of the ports delays a response.
	syncTimeout = 10 * time.Second
)

// Port is a port that a container of the job publishes.
type Port struct {
	Number int    `json:"number"`
	UDP    bool   `json:"udp,omitempty"`
	Target string `json:"target"` // the address at which the job reaches it
}

// WatchPorts calls update with all published ports each time that they may have changed, until stop is called. socket is
// the proxy's, and its Config must have a Gateway.
func WatchPorts(ctx context.Context, socket string, update func([]Port)) (stop func(), err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	in, ports := json.NewDecoder(conn), []Port(nil)
	_ = conn.SetDeadline(time.Now().Add(syncTimeout))
	if _, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: docker\r\n\r\n", portsPath); err == nil {
		err = in.Decode(&ports) // an empty list confirms the request
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	_ = conn.SetDeadline(time.Time{})

	var watching sync.WaitGroup
	watching.Go(func() {
		for ports = nil; in.Decode(&ports) == nil; ports = nil {
			update(ports)
			_, _ = io.WriteString(conn, "\n") // after an error, the next read fails
		}
	})
	return func() {
		_ = conn.Close()
		watching.Wait()
	}, nil
}

// portWatcher is the proxy's side of WatchPorts.
type portWatcher struct {
	mu   sync.Mutex
	conn net.Conn // nil until the supervisor connects
	in   *bufio.Reader
}

// accept makes conn the connection to the supervisor, unless there is one. It reports whether it did.
func (w *portWatcher) accept(conn net.Conn, in *bufio.Reader) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.conn != nil {
		return false
	}
	w.conn, w.in = conn, in
	_, err := io.WriteString(conn, "[]\n")
	return err == nil
}

// syncPorts sends the current ports to the supervisor, and waits for its confirmation. After an error, the ports still
// work at the gateway.
func (p *proxy) syncPorts(ctx context.Context) {
	w := &p.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	containers, err := p.engine.running(ctx, p.cfg.Label+"="+p.cfg.Value)
	if err != nil {
		return
	}
	_ = w.conn.SetDeadline(time.Now().Add(syncTimeout))
	if json.NewEncoder(w.conn).Encode(reachablePorts(containers, p.cfg.Gateway)) == nil {
		_, _ = w.in.ReadByte()
	}
}

func (c engineClient) running(ctx context.Context, label string) ([]container.Summary, error) {
	found, err := c.api.ContainerList(ctx, client.ContainerListOptions{
		Filters: make(client.Filters).Add("label", label),
	})
	return found.Items, err
}

// reachablePorts returns each published number, with a binding of the same container port that the job can reach.
func reachablePorts(containers []container.Summary, gateway string) (ports []Port) {
	for _, c := range containers {
		for _, published := range c.Ports {
			i := slices.IndexFunc(c.Ports, func(other container.PortSummary) bool {
				return other.PrivatePort == published.PrivatePort && other.Type == published.Type &&
					(other.IP.String() == gateway || other.IP == netip.IPv4Unspecified())
			})
			if i < 0 || published.PublicPort == 0 || published.Type == "sctp" {
				continue
			}
			port := Port{int(published.PublicPort), published.Type == "udp", net.JoinHostPort(gateway, strconv.Itoa(int(c.Ports[i].PublicPort)))}
			if !slices.ContainsFunc(ports, func(other Port) bool { return other.Number == port.Number && other.UDP == port.UDP }) {
				ports = append(ports, port)
			}
		}
	}
	return ports
}

var (
	startOrStop = lazyregexp.New(`^/containers/[^/]+/(start|restart|stop|kill)$`)
	containerID = lazyregexp.New(`^/containers/[^/]+$`)
	awaitExit   = lazyregexp.New(`^/containers/[^/]+/wait$`)
)

// changesPorts reports whether a request can start or stop a container, and has a short response.
func changesPorts(req *http.Request) bool {
	return startOrStop.MatchString(route(req, http.MethodPost)) || containerID.MatchString(route(req, http.MethodDelete))
}

// binding is an entry of HostConfig.PortBindings.
type binding struct {
	HostIP   string `json:"HostIp"`
	HostPort string
}

// addGatewayBindings also publishes at the gateway the ports that are published on the host's loopback, which the job
// cannot reach.
func (p *proxy) addGatewayBindings(hostConfig object) error {
	if p.cfg.Gateway == "" {
		return nil
	}
	return update(hostConfig, "PortBindings", func(all map[string][]binding) (map[string][]binding, error) {
		for port, bindings := range all {
			for _, b := range bindings {
				added := binding{p.cfg.Gateway, b.HostPort}
				if ip, err := netip.ParseAddr(b.HostIP); err == nil && ip.IsLoopback() && !slices.Contains(all[port], added) {
					all[port] = append(all[port], added)
				}
			}
		}
		return all, nil
	})
}
