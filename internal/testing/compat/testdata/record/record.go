// This file is compiled into each package of logSources, whose calls of Apply then go to recordApply; see recordLogs.

package record

import (
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"os"
	"path"
	"runtime"
	"strings"
	"sync"
	"weak"

	"github.com/codepr/narwhal/fsm"
)

// A log is cut off at either limit, because the time to replay it is quadratic.
const (
	maxRecordedEntries = 300
	maxRecordedBytes   = 200 << 10
)

// recordedEntry has the fields of logEntry.
type recordedEntry struct {
	Parent      int
	Index, Term uint64
	Version     uint
	Test        string
	Data        []byte
}

// recordedLog describes the entries that led to a state. The zero value is the empty log.
type recordedLog struct{ last, entries, bytes int }

var logRecorder = struct {
	sync.Mutex
	byState map[weak.Pointer[fsm.State]]recordedLog
	byIndex map[uint64]recordedLog
	numbers map[[sha256.Size]byte]int
}{
	byState: map[weak.Pointer[fsm.State]]recordedLog{},
	byIndex: map[uint64]recordedLog{},
	numbers: map[[sha256.Size]byte]int{},
}

var recordedEntries = sync.OnceValue(func() *gob.Encoder {
	return gob.NewEncoder(mustRecord(os.Create(os.Getenv("NARWHAL_TEST_RAFT_LOGS"))))
})

func recordApply(s *fsm.State, index, term uint64, commands []fsm.Command) (*fsm.State, []fsm.Result) {
	next, results := fsm.Apply(s, index, term, commands)

	logRecorder.Lock()
	defer logRecorder.Unlock()

	log, ok := logRecorder.byState[weak.Make(s)]
	if !ok && s.Index() > 0 { // s is a copy, or comes from a snapshot
		log = logRecorder.byIndex[s.Index()]
	}

	if log.entries < maxRecordedEntries && log.bytes < maxRecordedBytes {
		var encoded [][]byte
		for _, c := range commands {
			encoded = append(encoded, mustRecord(fsm.EncodeCommand(c)))
		}
		data := mustRecord(fsm.JoinEntry(encoded))

		log.last = recordOnce(recordedEntry{Parent: log.last, Index: index, Term: term, Version: next.Version(), Data: data})
		log.entries++
		log.bytes += len(data)
	}

	logRecorder.byState[weak.Make(next)] = log
	logRecorder.byIndex[index] = log
	return next, results
}

// recordOnce returns the number of an entry. It writes the entry unless another replica or scenario has done so.
func recordOnce(e recordedEntry) int {
	key := sha256.Sum256(append(fmt.Appendln(nil, e.Parent, e.Index, e.Term, e.Version), e.Data...))
	if logRecorder.numbers[key] == 0 {
		e.Test = recordingTest()
		logRecorder.numbers[key] = mustRecord(len(logRecorder.numbers)+1, recordedEntries().Encode(e))
	}
	return logRecorder.numbers[key]
}

// recordingTest returns the outermost calling function that is in a test file.
func recordingTest() (name string) {
	callers := make([]uintptr, 100)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if strings.HasSuffix(frame.File, "_test.go") {
			name, _, _ = strings.Cut(path.Base(frame.Function), ".func")
		}
	}
	return name
}

func mustRecord[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Errorf("record a Raft log: %w", err))
	}
	return value
}
