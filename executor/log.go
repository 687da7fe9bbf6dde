package executor

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/mask"
)

// Mask returns a mask for the attempt's secrets, or nil if there is nothing to mask. Once the steps have ended, it also
// has the values that they have masked.
func (t Task) Mask() *mask.Set {
	added, _ := t.addedMasks()
	return mask.New(slices.AppendSeq(added, maps.Values(t.Secrets)))
}

func (t Task) addedMasks() (values []string, known bool) {
	return t.MaskKey.Values(filepath.Join(t.Dir, OutDir))
}

// SecretsKnown reports whether Mask covers all secrets that the steps received or masked. It may be false if the attempt
// was adopted by a narwhal process that cannot decrypt them, or if its supervisor was killed.
func (t Task) SecretsKnown() bool {
	if _, known := t.addedMasks(); !known {
		return false
	}

	if t.Work.RegistryToken == grant.FromRegistry && t.Secrets[credential.RegistryPassword] == "" {
		return false
	}
	if slices.ContainsFunc(t.Work.VaultSecrets, func(name string) bool { _, known := t.Secrets[name]; return !known }) {
		return false
	}
	if t.Work.Spec.StepRuntime() != nil && !t.Work.FromFork() { // it gets those that exist, or none after an error
		return len(t.Secrets) > 0 || len(t.Work.Secrets) == 0
	}
	return t.Work.FromFork() || !slices.ContainsFunc(t.Work.Spec.SecretNames(), func(name string) bool { // jobs of forks get no secrets
		_, known := t.Secrets[name]
		return !known
	})
}

// logf writes a narwhal message to the job log. It ignores errors, because the supervisor reports an unwritable log.
func (t Task) logf(limit int64, format string, args ...any) {
	log, err := joblog.Create(t.log(), limit)
	if err != nil {
		return
	}
	log.Mask(t.Mask())
	log.Printf(format, args...)
	_ = log.Close()
}

// endLogRecord ends the log's last record if a full disk has cut it short. No process of the job may be running. Like
// logf, it ignores errors.
func (t Task) endLogRecord() {
	file, err := os.OpenFile(t.log(), os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return
	}
	defer func() { _ = file.Close() }()
	last := []byte{'\n'}
	if info, err := file.Stat(); err == nil && info.Size() > 0 {
		_, _ = file.ReadAt(last, info.Size()-1)
	}
	if last[0] != '\n' {
		_, _ = file.WriteString("\n")
	}
}

// finishLog returns the log's size in bytes. It first truncates a log that exceeds limit, which happens if the job
// writes to the file directly. No process of the job may be running. A failure to truncate is only logged, so that
// the job can still finish.
func (t Task) finishLog(limit int64, log *slog.Logger) int64 {
	if err := joblog.Truncate(t.log(), limit); err != nil {
		log.Warn("cannot truncate oversized job log", "attempt", t.Ref.String(), "error", err)
	}
	info, err := os.Stat(t.log())
	if err != nil {
		return 0
	}
	return info.Size()
}
