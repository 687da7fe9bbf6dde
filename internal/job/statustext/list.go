package statustext

import (
	"fmt"
	"strings"
)

const maxListedJobs = 12

// Jobs lists the first names, and counts the others.
func Jobs(names []string) string {
	if len(names) <= maxListedJobs {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedJobs], ", "), len(names)-maxListedJobs)
}
