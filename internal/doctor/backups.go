package doctor

import (
	"time"

	"github.com/codepr/narwhal/api"
)

// checkBackups reports the scheduled backups, if there are any.
func checkBackups(b *api.BackupStatus) []api.Finding {
	if b == nil {
		return nil
	}
	last := "no scheduled backup has succeeded yet"
	if !b.SavedAt.IsZero() {
		last = "the last good backup is from " + b.SavedAt.UTC().Format(time.RFC3339) + ", in " + b.Location
	}
	switch {
	case b.Error != "":
		return []api.Finding{failure("backup", "remove the cause; the leader tries again", "%s; the attempt at %s failed %s",
			last, b.FailedAt.UTC().Format(time.RFC3339), b.Error)}
	case b.Overdue:
		return []api.Finding{failure("backup", "check that the leader's backup directory or bucket responds",
			"%s, but one is due every %s", last, b.Every)}
	}
	return []api.Finding{ok("backup", "%s", last)}
}
