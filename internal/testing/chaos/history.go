package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/codepr/narwhal/fsm"
)

// operation is a request as its client saw it.
type operation struct {
	kind      string // create, read, cancel
	request   int    // which build it was about
	call, ret int64  // when it was sent and answered, nanoseconds of one clock

	build  fsm.BuildID // what was answered; 0: there is no such build
	status fsm.Status
}

var epoch = time.Now()

// now is a reading of this process's monotonic clock.
func now() int64 { return int64(time.Since(epoch)) }

// known is what an outside observer knows of a build.
type buildState struct {
	build  fsm.BuildID
	status fsm.Status
}

// progress orders the states of a build: it never goes back.
func progress(s fsm.Status) int {
	switch {
	case s.Terminal():
		return 2
	case s == fsm.Running:
		return 1
	default:
		return 0
	}
}

// model is one build as a linearizable object (Herlihy and Wing 1990): one key makes one
// build, which goes forward by itself at any time, and never changes once it has ended.
var model = porcupine.Model{
	Init: func() any { return buildState{} },
	Step: func(state, input, output any) (bool, any) {
		before, op, out := state.(buildState), input.(string), output.(buildState)
		switch {
		case out.build == 0:
			return op != "create" && before.build == 0, before
		case before.build == 0 && op != "create":
			return false, before
		case before.build != 0 && out.build != before.build:
			return false, before
		case progress(out.status) < progress(before.status):
			return false, before
		case before.status.Terminal() && out.status != before.status:
			return false, before
		}
		return true, out
	},
}

// unlinear are the orders whose history no order of events explains.
func notLinearizable(history []operation) []int {
	byRequest := make(map[int][]porcupine.Operation)
	for i, op := range history {
		byRequest[op.request] = append(byRequest[op.request], porcupine.Operation{
			ClientId: i, Input: op.kind, Call: op.call, Output: buildState{op.build, op.status}, Return: op.ret,
		})
	}
	var bad []int
	for request, ops := range byRequest {
		if !porcupine.CheckOperations(model, ops) {
			bad = append(bad, request)
		}
	}
	return bad
}

// story tells what clients saw of an order, by the time that they asked.
func describeHistory(history []operation, request int) string {
	var ops []operation
	for _, op := range history {
		if op.request == request {
			ops = append(ops, op)
		}
	}
	slices.SortFunc(ops, func(a, b operation) int { return cmp.Compare(a.call, b.call) })
	var parts []string
	for _, op := range ops {
		parts = append(parts, fmt.Sprintf("%s from %s to %s: build %d %s", op.kind, time.Duration(op.call), time.Duration(op.ret), op.build, op.status))
	}
	return strings.Join(parts, "; ")
}
