package supervise

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/job/jobsocket"
)

func slotDir(t *testing.T) (dir, socket string) {
	t.Helper()
	dir = t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, SocketsDir), 0o777); err != nil {
		t.Fatal(err)
	}
	return dir, filepath.Join(dir, SocketsDir, WarmSocket)
}

type beginResult struct {
	task *Task
	err  error
}

func startAwait(t *testing.T, dir string, timeout time.Duration) <-chan beginResult {
	got := make(chan beginResult, 1)
	go func() {
		task, err := awaitBegin(t.Context(), dir, timeout)
		got <- beginResult{task, err}
	}()
	return got
}

func TestBegin(t *testing.T) {
	dir, socket := slotDir(t)
	got := startAwait(t, dir, time.Minute)
	if err := WaitListening(t.Context(), socket); err != nil {
		t.Fatal(err)
	}
	conn, err := jobsocket.Dial(t.Context(), socket)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte(`{"secrets":{"A":"b`)); err != nil { // a truncated request
		t.Fatal(err)
	}
	_ = conn.Close()
	if err := WriteSpec(dir, Task{Dir: "/x"}); err != nil {
		t.Fatal(err)
	}
	if err := Begin(t.Context(), socket, map[string]string{"A": "<&>"}); err != nil {
		t.Fatal(err)
	}
	res := <-got
	if res.err != nil || res.task.Dir != "/x" || res.task.SecretValues["A"] != "<&>" {
		t.Errorf("awaitBegin = %+v, %v", res.task, res.err)
	}
	records, err := ReadJournal(filepath.Join(dir, JournalFile))
	if err != nil || len(records) != 1 || records[0].Kind != RecordBegun {
		t.Errorf("journal = %v, %v; want one begun record", records, err)
	}
	if err := Begin(t.Context(), socket, nil); err == nil {
		t.Error("a second Begin succeeded")
	}
	if _, err := os.Lstat(socket); err == nil {
		t.Error("the socket was not removed before the steps run")
	}
}

func TestBeginWithoutASpec(t *testing.T) {
	dir, socket := slotDir(t)
	got := startAwait(t, dir, time.Minute)
	if err := WaitListening(t.Context(), socket); err != nil {
		t.Fatal(err)
	}
	if err := Begin(t.Context(), socket, nil); err == nil || !strings.Contains(err.Error(), "read spec") {
		t.Errorf("Begin error = %v, want \"read spec\"", err)
	}
	if res := <-got; res.err == nil {
		t.Error("awaitBegin succeeded without a spec")
	}
	if records, err := ReadJournal(filepath.Join(dir, JournalFile)); err != nil || len(records) > 0 {
		t.Errorf("journal = %v, %v; want no records", records, err)
	}
}

func TestAwaitTimeout(t *testing.T) {
	dir, socket := slotDir(t)
	if res := <-startAwait(t, dir, 20*time.Millisecond); res.task != nil || res.err != nil {
		t.Errorf("awaitBegin = %+v, want no task and no error", res)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	if err := WaitListening(ctx, socket); err == nil {
		t.Error("the socket still accepts connections after the timeout")
	}
}
