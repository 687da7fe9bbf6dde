package fsm

import (
	"reflect"
	"testing"
	"time"
)

func TestDowngradeDropsOnlyNewerOptionalFields(t *testing.T) {
	received := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	full := AddBuild{Key: "k", By: "ci", Commit: Commit{SHA: "b", Previous: "a", Delivery: "d1", ReceivedAt: received}}
	for version, want := range map[uint]AddBuild{
		6: full,
		5: {Key: "k", By: "ci", Commit: Commit{SHA: "b", ReceivedAt: received}},
		2: {Key: "k", By: "ci", Commit: Commit{SHA: "b"}}, // By needs version 3 and is not optional
	} {
		original := full
		got := Downgrade(Command{AddBuild: &original}, version)
		if !reflect.DeepEqual(*got.AddBuild, want) {
			t.Errorf("version %d: got %+v, want %+v", version, *got.AddBuild, want)
		}
		if !reflect.DeepEqual(original, full) {
			t.Errorf("version %d: the caller's command changed to %+v", version, original)
		}
	}
}
