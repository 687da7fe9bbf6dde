package joblog

import (
	"errors"
	"fmt"
	"os"
)

// Slack is the number of bytes by which a log may exceed its limit. It leaves room for the truncation notice and for
// system messages from several writers.
const Slack = 64 << 10

// Truncate cuts a log back to its limit if the job exceeded the limit by writing to the file directly. The log must
// have no more writers. A missing log is not an error.
func Truncate(path string, limit int64) (err error) {
	if limit <= 0 {
		limit = DefaultLimit
	}
	info, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && (!info.Mode().IsRegular() || info.Size() <= limit+Slack) {
		return nil
	}
	if err == nil {
		err = os.Truncate(path, limit-1)
	}
	if err != nil {
		return fmt.Errorf("truncate log: %w", err)
	}
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("truncate log: %w", err)
	}
	w := &Writer{file: file, limit: limit, size: limit - 1}
	w.out = append(w.out, '\n') // the cut may be in the middle of a record
	w.addLimitNotice()
	w.flush()
	return w.Close()
}
