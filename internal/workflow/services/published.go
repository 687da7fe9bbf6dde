package services

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/portrelay"
)

// ForwardPublished makes the ports of the containers that the job starts through socket available on its localhost, until
// stop is called. It reports a port that it cannot forward to warnf.
func ForwardPublished(ctx context.Context, socket string, warnf func(format string, args ...any)) (stop func(), err error) {
	open := make(map[dockerproxy.Port]func())
	update := func(ports []dockerproxy.Port) {
		maps.DeleteFunc(open, func(p dockerproxy.Port, closePort func()) bool {
			gone := !slices.Contains(ports, p)
			if gone {
				closePort()
			}
			return gone
		})
		for _, p := range ports {
			if open[p] != nil {
				continue
			}
			relays := portrelay.NewGroup(ctx)
			if _, err := forward(relays, p.Number, p.UDP, p.Target); err != nil {
				warnf("the published port %d is not on localhost, but only at %s: %v", p.Number, p.Target, err)
			}
			open[p] = relays.Close
		}
	}
	stopWatching, err := dockerproxy.WatchPorts(ctx, socket, update)
	if err != nil {
		return func() {}, fmt.Errorf("watch the ports of the job's containers: %w", err)
	}
	return func() {
		stopWatching()
		update(nil)
	}, nil
}
