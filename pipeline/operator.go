package pipeline

import (
	"errors"
	"fmt"
	"strings"
)

// This file exports the checks for values that an operator supplies in place of the file's.

// CheckImage returns an error if ref cannot be an image reference.
func CheckImage(ref string) error {
	if ref == "" || len(ref) > maxImageLen || strings.ContainsAny(ref, " \t") || ref[0] == '-' {
		return fmt.Errorf(`%s is not a valid image reference; expected a name such as "alpine:3"`, quote(ref))
	}
	return nil
}

// ParseMemory is like ParseSize, but rejects a size that is too small for a job.
func ParseMemory(s string) (int64, error) { return parseMemory(s) }

// CheckVariableName returns an error if name cannot be one of the variables of ReadWithVariables.
func CheckVariableName(name string) error {
	switch {
	case !isEnvName(name):
		return errors.New("invalid variable name; use letters, digits and _, and do not start with a digit")
	case isBuiltIn(name):
		return errors.New("CI, NARWHAL and the prefix NARWHAL_ are reserved for narwhal's variables; choose another name")
	case isReserved(name):
		return errors.New(reservedHint)
	}
	return nil
}

// Suggest returns the entry of known that word is probably a misspelling of, or "".
func Suggest(word string, known []string) string { return suggest(word, known) }
