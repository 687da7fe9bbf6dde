package fsm

// A grant is anything that gives access to a repository by its exact name. It belongs to the repository that has the
// name, or else to the first one that gets it. It stays with that repository's ID after a rename, and ends with its
// removal. Patterns are not affected.
//
// Apply rewrites the grants that the state owns (repo_grant_apply.go). It cannot rewrite the nodes' flags and files,
// so it stores RenamedEntries for them.

import (
	"cmp"
	"slices"
	"strings"
)

// removedSuffix follows the name of a removed repository in a grant. No repository can have such a name. The entry
// cannot be deleted instead, because an empty list often stands for all repositories.
const removedSuffix = "#removed"

// RenamedEntries maps the entries of a flag or file whose repository was renamed or removed to their current form. An
// entry is forgotten when it is no longer configured. The map is replaced, never modified.
type RenamedEntries map[string]string

// Resolve returns the current form of the configured entries. The caller must not modify the result.
func (r RenamedEntries) Resolve(entries []string) []string {
	if len(r) == 0 {
		return entries
	}
	return mapEntries(entries, r.current)
}

func (r RenamedEntries) current(entry string) string { return cmp.Or(r[entry], entry) }

// after returns r with a change applied to the repository of each configured entry.
func (r RenamedEntries) after(entries []string, change nameChange) RenamedEntries {
	return renamedEntries(entries, func(entry string) string { return change.entry(r.current(entry)) })
}

// reconfigured returns r for a new list of entries. It applies bind to those that it has not seen before.
func (r RenamedEntries) reconfigured(before, entries []string, bind nameChange) RenamedEntries {
	return renamedEntries(entries, func(entry string) string {
		if r[entry] != "" || slices.Contains(before, entry) {
			return r.current(entry)
		}
		return bind.entry(entry)
	})
}

// renamedEntries returns nil if current changes no entry.
func renamedEntries(entries []string, current func(entry string) string) (r RenamedEntries) {
	for _, entry := range entries {
		if now := current(entry); now != entry {
			if r == nil {
				r = make(RenamedEntries)
			}
			r[entry] = now
		}
	}
	return r
}

// RenamedPublicRead returns the renamed entries of the nodes' --public-read.
func (s *State) RenamedPublicRead() RenamedEntries { return s.renamedPublicRead }

// nameChange returns the name that replaces a repository's name in a grant. It returns other names unchanged.
type nameChange func(name string) string

func replaceName(from, to string) nameChange {
	return func(name string) string {
		if name == from {
			return to
		}
		return name
	}
}

// entry applies the change to a name that may have a suffix, such as ":any-ref" or ":production".
func (change nameChange) entry(entry string) string {
	name, _, _ := strings.Cut(entry, ":")
	return change(name) + entry[len(name):]
}

func mapEntries(entries []string, change func(string) string) []string {
	changed := slices.Clone(entries)
	for i, entry := range entries {
		changed[i] = change(entry)
	}
	return changed
}
