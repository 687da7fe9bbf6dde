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

// operation is an API call as its client observed it.
type operation struct {
	kind      string // create, read or cancel
	request   int    // index of the build request that it refers to
	call, ret int64  // send and response times, from now()

	build  fsm.BuildID // from the response; 0 if the build was not found
	status fsm.Status
}

var epoch = time.Now()

// now returns this process's monotonic time in nanoseconds.
func now() int64 { return int64(time.Since(epoch)) }

// buildState is the state of a build as clients can observe it.
type buildState struct {
	build  fsm.BuildID
	status fsm.Status
}

// progress maps a status to a number that never decreases during a build's life.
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

// model specifies one build as a linearizable object (Herlihy and Wing, 1990). One idempotency key creates one
// build. The build's status can advance at any time, and never changes once it is terminal.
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

// notLinearizable returns the indexes of the build requests whose history is not linearizable.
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

// describeHistory formats the operations on one build request, in the order in which they were sent.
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
		parts = append(parts, fmt.Sprintf("%s from %s to %s: build %d %s",
			op.kind, time.Duration(op.call), time.Duration(op.ret), op.build, op.status))
	}
	return strings.Join(parts, "; ")
}
