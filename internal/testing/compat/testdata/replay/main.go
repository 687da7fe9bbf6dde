// This program is compiled with package fsm of each release and of the working tree; see version.replay.
// It may use only the first release's exported API.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"log"
	"os"
	"runtime/debug"

	"github.com/codepr/narwhal/fsm"
)

// request has the fields of replayRequest.
type request struct {
	Entries   []entry
	Snapshots bool
}

type entry struct {
	Parent      int
	Index, Term uint64
	Data        []byte
}

// effect has the fields of entryEffect.
type effect struct {
	Results  string
	Accepted bool
	Panicked bool
	State    string
}

func main() {
	debug.SetGCPercent(400)

	var r request
	if err := gob.NewDecoder(os.Stdin).Decode(&r); err != nil {
		log.Fatal(err)
	}

	lastChild := map[int]int{}
	for i, e := range r.Entries {
		lastChild[e.Parent] = i + 1
	}

	states := map[int]*fsm.State{0: fsm.New()}
	effects := make([]effect, len(r.Entries))
	for i, e := range r.Entries {
		number := i + 1
		s := apply(states[e.Parent], e, &effects[i])

		endsLog := lastChild[number] == 0
		if s == nil {
			effects[i].Panicked = true
		} else if effects[i].Accepted || endsLog || r.Snapshots {
			effects[i].State = encode(s, r.Snapshots)
		}

		if !endsLog {
			states[number] = s
		}
		if lastChild[e.Parent] == number {
			delete(states, e.Parent)
		}
	}

	if err := gob.NewEncoder(os.Stdout).Encode(effects); err != nil {
		log.Fatal(err)
	}
}

// apply returns nil from the first panic of a log on.
func apply(s *fsm.State, e entry, out *effect) *fsm.State {
	if s == nil {
		return nil
	}
	defer func() {
		if r := recover(); r != nil {
			out.Results = fmt.Sprintf("panic: %v\n%s", r, debug.Stack())
		}
	}()

	commands, err := fsm.DecodeEntry(e.Data)
	if err != nil {
		out.Results = err.Error()
		return s
	}

	next, results := fsm.Apply(s, e.Index, e.Term, commands)
	for _, r := range results {
		if r.Err != nil {
			out.Results += "[rejected]" // the text is not stored, and may change
			continue
		}
		out.Results += fmt.Sprintf("[accepted, build %d, known %t]", r.Build, r.Known)
		out.Accepted = true
	}
	return next
}

var snapshot bytes.Buffer

// encode returns a state's snapshot, or only its hash.
func encode(s *fsm.State, whole bool) string {
	snapshot.Reset()
	if _, err := s.WriteTo(&snapshot); err != nil {
		log.Fatal(err)
	}
	if whole {
		return snapshot.String()
	}

	sum := sha256.Sum256(snapshot.Bytes())
	return string(sum[:])
}
