//go:build linux

package cli

import (
	"bytes"
	"os"
	"testing"

	"github.com/codepr/narwhal/snapshot"
)

func TestSnapshotReportsLostBuilds(t *testing.T) {
	data, err := os.ReadFile("../../../fsm/testdata/v8.snapshot") // its only segment is lost
	if err != nil {
		t.Fatal(err)
	}
	v, err := inspectSnapshot(snapshot.Header{}, bytes.NewReader(data))
	if err != nil || v.LostBuilds != 1 || v.missing() == "" {
		t.Errorf("inspected %+v, %v; want one lost build", v, err)
	}
}
