// Package gitconfig formats text for git's configuration files.
//
// Invariant: quoted text cannot start another key or section. Start reading at Quote.
package gitconfig

import "strings"

// Quote returns text as a value, or as the name of a subsection.
func Quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(text) + `"`
}

// Upstream returns the section that makes a branch track the one with its name on the remote "origin".
func Upstream(branch string) string {
	return "[branch " + Quote(branch) + "]\n\tremote = origin\n\tmerge = " + Quote("refs/heads/"+branch) + "\n"
}
