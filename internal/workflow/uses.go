package workflow

import (
	"strings"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Uses is the parsed "uses" of a step or a job. narwhal.yml has the same key, so package jobspec defines it.
type Uses = jobspec.Uses

// ParseUses is jobspec.ParseUses.
func ParseUses(text string) (Uses, error) { return jobspec.ParseUses(text) }

// IsCheckout reports whether a step uses actions/checkout, from any host and in any version.
func IsCheckout(uses string) bool {
	u, err := ParseUses(uses)
	return err == nil && strings.EqualFold(u.Repo, "actions/checkout") && u.Path == ""
}
