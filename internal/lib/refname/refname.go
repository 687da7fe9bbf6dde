// Package refname classifies the names of git refs.
package refname

import "strings"

const tagPrefix = "refs/tags/"

// Series returns a name that refs share if their commits succeed each other. All tags are one series, and any other ref
// is its own.
func Series(ref string) string {
	if strings.HasPrefix(ref, tagPrefix) {
		return tagPrefix
	}
	return ref
}
