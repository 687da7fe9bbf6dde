package workflow

import (
	"strings"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// IsCheckout reports whether a step uses actions/checkout, from any host and in any version.
func IsCheckout(uses string) bool {
	u, err := jobspec.ParseUses(uses)
	return err == nil && strings.EqualFold(u.Repo, "actions/checkout") && u.Path == ""
}
