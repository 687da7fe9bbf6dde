package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

// BackupStatus describes the cluster's scheduled backups.
type BackupStatus struct {
	Every    string    `json:"every" doc:"The setting backup-every"`
	Location string    `json:"location,omitempty" doc:"Directory or bucket of the last backup that was verified and complete"`
	Name     string    `json:"name,omitempty" doc:"Name of that backup"`
	Size     int64     `json:"size,omitempty" doc:"Size of that backup in bytes"`
	SavedAt  time.Time `json:"saved_at,omitzero" doc:"Time of that backup"`
	Overdue  bool      `json:"overdue" doc:"True if no backup has succeeded for two intervals"`
	Error    string    `json:"error,omitempty" doc:"Why the last attempt failed; absent if it succeeded"`
	FailedAt time.Time `json:"failed_at,omitzero" doc:"Time of that failure"`
}

// backupStatus returns nil if no backups are scheduled.
func backupStatus(state *fsm.State, now time.Time) *BackupStatus {
	setting, ok := state.Setting("", settings.BackupEvery)
	if !ok {
		return nil
	}
	every, _ := settings.For(state, "").Duration(settings.BackupEvery)
	b := state.Backups()
	since := b.SavedAt
	if since.IsZero() {
		since = setting.At
	}
	return &BackupStatus{
		Every: setting.Value, Location: b.Location, Name: b.Name, Size: b.Size, SavedAt: b.SavedAt,
		Overdue: now.Sub(since)/2 > every, Error: b.Error, FailedAt: b.FailedAt,
	}
}

// checkBackupSettings returns a Problem if changes would leave a backup schedule that cannot run.
func checkBackupSettings(state *fsm.State, changes SettingChanges) error {
	isSet := func(name string) bool {
		_, before := state.Setting("", name)
		_, after := changes.Set[name]
		return after || before && !slices.Contains(changes.Unset, name)
	}
	switch {
	case !isSet(settings.BackupEvery):
	case state.Version() < fsm.MinStateVersion(fsm.Command{SetBackups: &fsm.Backups{}}):
		return problem(http.StatusConflict, CodeConflict, "%s: upgrade all nodes before you set it", settings.BackupEvery)
	case !isSet(settings.BackupPassphrase):
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"%s requires %s, because a backup holds the cluster's keys; set the passphrase first, and unset it last",
			settings.BackupEvery, settings.BackupPassphrase)
	}
	return nil
}
