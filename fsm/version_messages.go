package fsm

import (
	"fmt"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// message is the format of a text that Apply stores. Stored text is replicated state, so each wording is tied to a
// state version. Both formats take the same arguments.
type message struct{ current, old string }

// The messages that were reworded in state version 7.
var (
	msgNoDependencyFailed = message{"no dependency failed", "nothing that it needs failed"}
	msgDependencySkipped  = message{"dependency %s was skipped", "it needs %s, which was skipped"}
	msgDependencyFailed   = message{"dependency %s did not pass (%s)", "it needs %s, which did not pass (%s)"}
	msgApprovalExpired    = message{"approval timed out after 30 days", "nobody decided within 30 days"}
	msgTooManyHeld        = message{
		"approval expired: %d newer builds of %s await approval for this job",
		"nobody decided, and %d newer builds of %s wait for the same",
	}
	msgQuarantined   = message{"quarantined after %d node losses (%s)", "quarantined: it has lost %d nodes (%s)"}
	msgDrainDeadline = message{
		"node %s reached its drain deadline (%s, set by %s)", "node %s was to be empty by %s, drained by %s",
	}
	msgNotRerun = message{
		"%s; not rerun because of on_node_loss: fail", "%s; on_node_loss: fail keeps it from running twice",
	}
	msgReportTooLarge = message{
		"test details omitted: the report has %d bytes, and the limit is %d",
		"what its tests say is left out: it has %d bytes, and a report keeps %d",
	}
	msgReportsTooLarge = message{
		"test details omitted: the reports of a build are limited to %d KiB in total",
		"what its tests say is left out: the reports of a build keep %d KiB together",
	}
)

// format returns the text of a message in a state version.
func (m message) format(version uint, args ...any) string {
	if version < stateversion.Repos {
		return fmt.Sprintf(m.old, args...)
	}
	return fmt.Sprintf(m.current, args...)
}
