package pipeline

import (
	"fmt"
	"slices"
)

// maxPlanWarnings limits the bytes of warnings in a plan. Every node keeps them in memory with the build.
const maxPlanWarnings = 2 << 10

// Warning formats e as file:line:column: warning: message.
func (e Error) Warning() string { return e.prefix() + "warning: " + e.Message }

// firstWarnings returns as many warnings as fit in a plan, followed by a warning that counts the omitted ones.
func firstWarnings(all Errors) Errors {
	size := 0
	for i, w := range all {
		if size += len(w.File) + len(w.Message); size > maxPlanWarnings {
			w.Message = fmt.Sprintf(`%d more warnings; run "narwhal lint" to see them`, len(all)-i)
			return append(slices.Clone(all[:i]), w)
		}
	}
	return slices.Clone(all)
}
