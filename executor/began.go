package executor

import "github.com/codepr/narwhal/supervise"

// Began reports whether a supervisor has done any work on the attempt. If it has not, and none of the attempt's
// containers or processes remain, the attempt can safely be started again.
func (t Task) Began() (bool, error) {
	records, err := supervise.ReadJournal(t.journal())
	return len(records) > 0, err
}
