package doctor

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
)

func TestCheckBackups(t *testing.T) {
	for status, ok := range map[api.BackupStatus]bool{
		{}: true, {SavedAt: time.Now()}: true, {Error: "full"}: false, {Overdue: true}: false,
	} {
		if got := checkBackups(&status); len(got) != 1 || (got[0].Result == api.CheckOK) != ok {
			t.Errorf("%+v: %+v", status, got)
		}
	}
}
