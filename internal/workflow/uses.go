package workflow

import "github.com/codepr/narwhal/internal/workflow/jobspec"

// Uses is the parsed "uses" of a step or a job. narwhal.yml has the same key, so package jobspec defines it.
type Uses = jobspec.Uses

// ParseUses is jobspec.ParseUses.
func ParseUses(text string) (Uses, error) { return jobspec.ParseUses(text) }
