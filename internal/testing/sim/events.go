package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Event is a scripted action that happens in a run regardless of the seed. A few events can describe a failure
// explicitly, so that its test survives changes to the random draws.
type Event struct {
	At  time.Duration
	run func(*world)
}

// actions are the faults that an event can inject into a member for some duration.
var actions = map[string]func(*world, *member, time.Duration){
	"kill":      (*world).kill,
	"power-off": (*world).powerOff,
	"freeze":    func(_ *world, m *member, d time.Duration) { m.freeze(d) },
	"isolate":   (*world).isolate,
	"lag":       (*world).lag,
	"slow-disk": (*world).slowDisk,
	"fill-disk": (*world).fillDisk,
}

// ParseEvent parses a line of a script:
//
//	at 3.2s push
//	at 5s depose
//	at 5s freeze n1 4s
//	at 2s kill all when a container has started
//
// "push" creates a commit, and "depose" elects another leader. actions lists the timed faults, and killPoints lists
// the points at which a node can be killed. The target is a node ID, "leader" or "all".
func ParseEvent(line string) (Event, error) {
	when, action, _ := strings.Cut(strings.TrimPrefix(line, "at "), " ")
	at, err := time.ParseDuration(when)
	if err != nil {
		return Event{}, fmt.Errorf("%s: %w", line, err)
	}
	run, err := parseAction(action)
	if err != nil {
		return Event{}, fmt.Errorf("%s: %w", line, err)
	}
	return Event{at, run}, nil
}

func parseAction(action string) (func(*world), error) {
	switch action {
	case "push":
		return func(w *world) { w.clients.push() }, nil
	case "depose":
		return func(w *world) { w.faultDepose(nil) }, nil
	}
	if target, point, ok := strings.Cut(strings.TrimPrefix(action, "kill "), " when "); ok {
		if !slices.Contains(killPoints, point) {
			return nil, fmt.Errorf("unknown kill point %q", point)
		}
		return func(w *world) { w.each(target, func(m *member) { m.killPoint = point }) }, nil
	}
	fields := strings.Fields(action)
	if len(fields) != 3 || actions[fields[0]] == nil {
		return nil, errors.New("invalid event syntax")
	}
	d, err := time.ParseDuration(fields[2])
	return func(w *world) { w.each(fields[1], func(m *member) { actions[fields[0]](w, m, d) }) }, err
}

// each calls visit for the members that a script's target selects.
func (w *world) each(target string, visit func(*member)) {
	leader := w.raft.leader
	for _, m := range w.members {
		if target == "all" || target == string(m.id) || target == "leader" && m == leader {
			visit(m)
		}
	}
}
