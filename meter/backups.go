package meter

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

var (
	backupInterval = desc("backup_interval_seconds", "Interval between scheduled backups; 0 if none are scheduled.")
	backupSuccess  = desc("backup_last_success_timestamp_seconds",
		"Time of the last scheduled backup that was verified and complete; 0 if there is none.")
	backupSize   = desc("backup_size_bytes", "Size of the last scheduled backup that was verified and complete.")
	backupFailed = desc("backup_failed", "1 if backups are scheduled and the last attempt failed, otherwise 0.")
)

func collectBackups(ch chan<- prometheus.Metric, s *fsm.State) {
	every, scheduled := settings.For(s, "").Duration(settings.BackupEvery)
	last := s.Backups()
	gauge(ch, backupInterval, every.Seconds())
	gauge(ch, backupSuccess, float64(max(last.SavedAt.Unix(), 0)))
	gauge(ch, backupSize, float64(last.Size))
	gauge(ch, backupFailed, boolValue(scheduled && last.Error != ""))
}
