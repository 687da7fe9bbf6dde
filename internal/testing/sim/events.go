package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Event is something that happens in a run whatever its seed: with a few of them a failure
// that was found is told in words, and outlives the draws that had led to it.
type Event struct {
	At  time.Duration
	run func(*world)
}

// acts are what an event may do to a member, for a while.
var actions = map[string]func(*world, *member, time.Duration){
	"kill":      (*world).kill,
	"power-off": (*world).powerOff,
	"freeze":    func(_ *world, m *member, d time.Duration) { m.freeze(d) },
	"isolate":   (*world).isolate,
	"lag":       (*world).lag,
	"slow-disk": (*world).slowDisk,
	"fill-disk": (*world).fillDisk,
}

// ParseEvent reads a line of a script:
//
//	at 3.2s push
//	at 5s depose
//	at 5s freeze n1 4s
//	at 2s kill all when a container has started
//
// A push is a new commit; with depose another node is elected. What can be done to a node for
// a while is in acts, and at which points one can be killed in points. A node may be "leader",
// or "all" of them.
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
		if !slices.Contains(points, point) {
			return nil, fmt.Errorf("there is no point %q", point)
		}
		return func(w *world) { w.each(target, func(m *member) { m.killPoint = point }) }, nil
	}
	fields := strings.Fields(action)
	if len(fields) != 3 || actions[fields[0]] == nil {
		return nil, errors.New("no event is written like that")
	}
	d, err := time.ParseDuration(fields[2])
	return func(w *world) { w.each(fields[1], func(m *member) { actions[fields[0]](w, m, d) }) }, err
}

// each visits the members that a script means.
func (w *world) each(target string, visit func(*member)) {
	leader := w.raft.leader
	for _, m := range w.members {
		if target == "all" || target == string(m.id) || target == "leader" && m == leader {
			visit(m)
		}
	}
}
