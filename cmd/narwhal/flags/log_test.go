package flags

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// The JSON log has one object per line, with the message and the attributes as fields.
func TestLogAsJSON(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	log := (&Log{Level: "warn", Format: "json"}).New(file)
	log.Info("below the level")
	log.With("node", "n1").Warn("a disk is full", "error", os.ErrClosed)
	data, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	var line struct{ Level, Msg, Node, Error, Err string }
	if err := json.Unmarshal(data, &line); err != nil || line.Level != "WARN" || line.Msg != "a disk is full" ||
		line.Node != "n1" || line.Error != os.ErrClosed.Error() || line.Err != line.Error {
		t.Errorf("%v: %s", err, data)
	}
}

func TestLogFlags(t *testing.T) {
	for _, invalid := range []Log{{Level: "loud", Format: "text"}, {Level: "info", Format: "xml"}} {
		if invalid.Complete() == nil {
			t.Errorf("%+v was accepted, want an error", invalid)
		}
	}
	if err := (&Log{Level: "debug", Format: "json"}).Complete(); err != nil {
		t.Error(err)
	}
}
