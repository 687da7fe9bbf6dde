package joblog

import "fmt"

// HoleNotice returns the system message that replaces n bytes of records with a hole. A hole is a range that was not
// synced before a power loss. It reads as zeros.
func HoleNotice(n int64) string {
	return fmt.Sprintf("%d bytes are missing here: the host crashed before they were written to disk or replicated", n)
}
