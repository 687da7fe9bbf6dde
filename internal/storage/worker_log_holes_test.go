package storage

import (
	"os"
	"testing"

	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
)

func TestWorkerRepairsItsLogAfterAPowerLossOfTheNode(t *testing.T) {
	const chunkSize = 4
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1}

	for name, tt := range map[string]struct{ stored, sent, want string }{
		"a hole at the start":      {"\x00\x00\x00\x00two\n", "one\ntwo\nend\n", "one\ntwo\nend\n"},
		"two holes and no output":  {"o\x00e\ntwo\ne\x00\x00\x00", "one\ntwo\nend\n", "one\ntwo\nend\n"},
		"the job has printed zero": {"one\x00two\n", "one\x00two\nend\n", "one\x00two\nend\n"},
		"the worker has a hole":    {"\x00ne\ntwo\n", "one\n\x00\x00\x00\x00", "one\ntwo\n"},
		"the worker has less":      {"\x00ne\ntwo\n", "one\n", "one\ntwo\n"},
	} {
		t.Run(name, func(t *testing.T) {
			replicator, err := copies.NewReplicator(copies.Config{})
			if err != nil {
				t.Fatal(err)
			}

			s := &Storage{LogReplicator: replicator}
			s.cfg.Logs.Limit = 100
			logs := &WorkerLogs{Files: openReplicas(t), storage: s, logs: make(map[fsm.AttemptRef]*workerLog)}
			if _, err := logs.Files.Append("worker_1", ref, 0, []byte(tt.stored)); err != nil {
				t.Fatal(err)
			}

			// Like a worker, this continues at the position in each response, and sends at least one chunk.
			size := int64(len(tt.sent))
			for at, first := min(int64(len(tt.stored)), size), true; first || at < size; first = false {
				if at, err = logs.Append("worker_1", ref, at, []byte(tt.sent[at:min(at+chunkSize, size)])); err != nil {
					t.Fatal(err)
				}
			}

			file, _ := logs.Files.Find(ref.Job, ref.N)
			if got, err := os.ReadFile(file.Path); err != nil || string(got) != tt.want {
				t.Errorf("the log is %q (error %v), want %q", got, err, tt.want)
			}
		})
	}
}
