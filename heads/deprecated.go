package heads

import "github.com/codepr/narwhal/fsm"

// Decide compares a remote's heads with known, which maps refs to their recorded SHAs. Set missed if webhooks may
// have been lost. Decide then builds the refs that have moved, and also new refs unless this is the remote's first
// check. If missed is false, it only records unknown refs.
//
// Deprecated: Use [Watcher] or [Poller], which also track the refs that the state has no room for.
func Decide(r *fsm.Remote, known map[string]string, heads []Head, missed bool) Finding {
	c := comparison{remote: r, stored: known, missed: missed, check: func(fsm.Commit) error { return nil }}
	return c.decide(heads).Finding
}
