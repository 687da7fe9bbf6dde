// Package skipmarker finds the markers, such as "[skip ci]", with which a commit message asks CI systems to skip a push.
package skipmarker

import "github.com/codepr/narwhal/internal/lib/lazyregexp"

var markers = lazyregexp.New(
	`(?im)\[(?:skip[ _-](?:ci|narwhal)|(?:ci|narwhal)[ _-]skip|no[ _-]ci)\]|\*\*\*NO_CI\*\*\*|^skip-checks: ?true\b`)

// Find returns the first marker in a message, or "".
func Find(message string) string { return markers.FindString(message) }
