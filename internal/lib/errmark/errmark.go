// Package errmark lets one package's error match another package's sentinel errors. The packages below internal/node do
// not import each other, so the code that connects them translates errors with [With].
package errmark

import (
	"slices"
	"strings"
)

// With returns an error that has the message of err, and for which [errors.Is] also reports each of the sentinels.
func With(err error, sentinels ...error) error { return marked{err, sentinels} }

type marked struct {
	error
	sentinels []error
}

func (m marked) Unwrap() []error { return append(slices.Clone(m.sentinels), m.error) }

// Contains reports whether the error's text contains one of the lower-case phrases. It is for errors that have
// no type, such as those of the Docker engine.
func Contains(err error, phrases ...string) bool {
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(text, phrase) })
}
