package api_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// TestOldClientGetsNoIncompleteSnapshot sends the request of the CLI of 9c40280, which stores any response.
func TestOldClientGetsNoIncompleteSnapshot(t *testing.T) {
	for code, change := range map[string]func(*apitest.World){
		api.CodeNoCopy: func(w *apitest.World) {
			id := w.Build("test")
			w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id}})
			lost := fsm.Segment{Digest: "lost", Builds: 1, First: id, Last: id, Lost: true}
			w.Must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Compact: &fsm.MergeSegments{New: lost}}})
		},
		api.CodeConflict: func(w *apitest.World) {
			w.Must(fsm.Command{StartKeyRotation: &fsm.StartKeyRotation{ID: "r", Nodes: []fsm.RotationNode{{ID: "a"}}}})
		},
	} {
		w, n := newSettingsWorld(t, nil, "a")
		n.Call("GET", "/api/v1/snapshot?consistent=true", "").Want(200)
		change(w)
		n.Call("GET", "/api/v1/snapshot?consistent=true", "").WantProblem(503, code)
		for _, query := range []string{"history=true", "history=false", "stale"} {
			n.Call("GET", "/api/v1/snapshot?"+query, "").Want(200)
		}
	}
}

func TestInterruptedSnapshotIsAnError(t *testing.T) {
	_, n := newSettingsWorld(t, nil, "a")
	deps := n.Deps()
	deps.BackupFiles = func(_ context.Context, w io.Writer, _ *fsm.State) error {
		_, err := w.Write(make([]byte, 64<<10))
		return errors.Join(err, errors.New("the disk failed"))
	}
	s, err := api.New(api.Config{URL: "http://a", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	for _, protocol := range []string{"HTTP/1.0", "HTTP/1.1"} {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "GET /api/v1/snapshot?files %s\r\nHost: a\r\nAuthorization: Bearer %s\r\n\r\n", protocol, n.Auth.Token())
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
		}
		if conn.Close(); err == nil {
			t.Errorf("%s: the response with status %d looks complete", protocol, resp.StatusCode)
		}
	}
}

// delayedState reports the state before until released is closed.
type delayedState struct {
	*apitest.Node
	before   *fsm.State
	released chan struct{}
}

func (s *delayedState) Watch() (*fsm.State, <-chan struct{}) {
	select {
	case <-s.released:
		return s.State(), nil
	default:
		return s.before, s.released
	}
}

func TestSnapshotWaitsForLogsOfFinishedJobs(t *testing.T) {
	for name, test := range map[string]struct{ sealAfter, wantWait time.Duration }{
		"the log is sealed":                         {time.Second, time.Second},
		"its node has just restarted after a crash": {11 * time.Second, 11 * time.Second},
		"the log is sealed too late":                {time.Minute, 13 * time.Second},
	} {
		t.Run(name, func(t *testing.T) { testSnapshotWaitsForLog(t, test.sealAfter, test.wantWait) })
	}
}

func testSnapshotWaitsForLog(t *testing.T, sealAfter, wantWait time.Duration) {
	w, n := newSettingsWorld(t, nil, "a")
	id := apitest.Job(w.Build("test"), 1)
	w.Assign(id, "a")
	seal := fsm.SealLog{Ref: w.Ref(id), Bytes: 5, Log: fsm.Blob{Digest: "log", Holders: []fsm.NodeID{"a"}}}
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 5})
	deps, delayed := n.Deps(), &delayedState{Node: n, before: n.State()}
	deps.State = delayed
	w.Must(fsm.Command{SealLog: &seal})
	sealed, wantOmitted := sealAfter == wantWait, 1
	if sealed {
		wantOmitted = 0
	}
	deps.BackupFiles = func(context.Context, io.Writer, *fsm.State) error { return nil }
	s, err := api.New(api.Config{URL: "http://a", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	req, resp := httptest.NewRequest(http.MethodGet, "/api/v1/snapshot?files", nil), httptest.NewRecorder()
	req.Header.Set("Authorization", "Bearer "+n.Auth.Token())
	synctest.Test(t, func(t *testing.T) {
		delayed.released = make(chan struct{})
		defer time.AfterFunc(sealAfter, func() { close(delayed.released) }).Stop()
		start := time.Now()
		s.Handler().ServeHTTP(resp, req)
		if waited := time.Since(start); waited != wantWait {
			t.Errorf("the request took %s, want %s", waited, wantWait)
		}
	})
	saved, _, err := fsm.RestorePrefix(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if j, _ := saved.Job(id); (j.Attempts[0].Log != nil) != sealed {
		t.Errorf("the snapshot has the log %v", j.Attempts[0].Log)
	}
	if got := history.ExpectedSeals(saved, saved.Now()); got != wantOmitted {
		t.Errorf("%d logs count as omitted, want %d", got, wantOmitted)
	}
	if got := resp.Header().Get(api.HeaderIndex); got != fmt.Sprint(saved.Index()) {
		t.Errorf("the header has the index %s, want %d", got, saved.Index())
	}
}

func TestBackupScheduleNeedsAPassphrase(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 10}})
	putSetting(n, "", "backup-passphrase", "too short").Want(422)
	putSetting(n, "", "backup-passphrase", "correct horse battery").Want(204)
	putSetting(n, "", "backup-every", "1d").WantProblem(409, api.CodeConflict)
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	putSetting(n, "", "backup-every", "1s").Want(422)
	putSetting(n, "acme/api", "backup-every", "1d").Want(422)
	putSetting(n, "", "backup-every", "1d").Want(204)
	n.Call("DELETE", settingsPath+"/backup-passphrase", "").WantProblem(422, api.CodeInvalid)
	n.Call("DELETE", settingsPath+"/backup-every", "").Want(204)
	n.Call("DELETE", settingsPath+"/backup-passphrase", "").Want(204)
	putSetting(n, "", "backup-every", "1d").WantProblem(422, api.CodeInvalid)
}

func TestStatusShowsBackups(t *testing.T) {
	now := time.Now()
	w, n := newSettingsWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a")
	get := func() *api.BackupStatus {
		var status api.Status
		n.Call("GET", "/api/v1/status", "").Want(200).Decode(&status)
		return status.Backup
	}
	if b := get(); b != nil {
		t.Errorf("without a schedule: %+v", b)
	}
	putSetting(n, "", "backup-passphrase", "correct horse battery").Want(204)
	putSetting(n, "", "backup-every", "1h").Want(204)
	if b := get(); b == nil || b.Overdue {
		t.Errorf("before the first backup: %+v", b)
	}
	for age, overdue := range map[time.Duration]bool{119 * time.Minute: false, 121 * time.Minute: true} {
		w.Must(fsm.Command{SetBackups: &fsm.Backups{Name: "last", SavedAt: now.Add(-age), Error: "full"}})
		if b := get(); b.Overdue != overdue || b.Name != "last" || b.Error != "full" {
			t.Errorf("%s after a backup: %+v", age, b)
		}
	}
}
