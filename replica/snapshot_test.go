package replica

import (
	"bytes"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// Snapshots are compressed only from state version 5, because older nodes cannot read them.
func TestSnapshotCompressionByVersion(t *testing.T) {
	for version, compressed := range map[uint]bool{4: false, fsm.StateVersion: true} {
		from := New()
		apply(t, from, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: version}})
		apply(t, from, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Name: "one"}}})
		var file bytes.Buffer
		if err := from.Snapshot()(&file); err != nil {
			t.Fatal(err)
		}
		if got := bytes.HasPrefix(file.Bytes(), zstdMagic); got != compressed {
			t.Errorf("version %d: compressed is %v", version, got)
		}
		to := New()
		if err := to.Restore(bytes.NewReader(file.Bytes()[:file.Len()-3])); err == nil {
			t.Errorf("version %d: a truncated snapshot was accepted", version)
		}
		if got := to.State().Index(); got != 0 {
			t.Errorf("version %d: a failed restore changed the index to %d", version, got)
		}
		if err := to.Restore(&file); err != nil {
			t.Fatal(err)
		}
		want, err := from.State().Hash()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := to.State().Hash(); err != nil || got != want {
			t.Errorf("version %d: the restored hash is %s, want %s (%v)", version, got, want, err)
		}
	}
}

func apply(t *testing.T, r *Replica, c fsm.Command) {
	t.Helper()
	command, err := fsm.EncodeCommand(c)
	if err != nil {
		t.Fatal(err)
	}
	entry, err := fsm.JoinEntry([][]byte{command})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Apply(r.State().Index()+1, 1, entry); err != nil {
		t.Fatal(err)
	}
}
