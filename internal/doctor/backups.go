package doctor

import (
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
)

// checkRestoreAndBackups reports an unconfirmed restore in place of the backups that it has paused.
func checkRestoreAndBackups(status api.Status) []api.Finding {
	if status.UnconfirmedRestore == "" {
		return checkBackups(status.Backup)
	}

	report := warning
	if status.Backup != nil && status.Backup.Overdue {
		report = failure
	}

	paused, fix, _ := strings.Cut(status.UnconfirmedRestore, "; ")
	return []api.Finding{report("restore", fix, "%s", paused)}
}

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
