package jobspec

import (
	"fmt"
	"slices"
)

const maxPorts = 256 // of a job

// AddPort returns the ports of a job with another one.
func AddPort(all []Port, port Port) ([]Port, error) {
	taken := func(other Port) bool { return other.Local == port.Local && other.UDP == port.UDP }
	switch {
	case slices.Contains(all, port):
		return all, nil
	case port.Local != 0 && slices.ContainsFunc(all, taken):
		return all, fmt.Errorf("port %d of localhost is published twice", port.Local)
	case len(all) == maxPorts:
		return all, fmt.Errorf("a job can publish at most %d ports", maxPorts)
	}
	return append(all, port), nil
}
