package compat

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/codepr/narwhal/internal/testing/release"
)

// script is a file in testdata/scripts. README.md describes the format.
type script struct {
	steps []scriptStep
	files map[string]string
}

type scriptStep struct {
	line        int
	command     string
	fails       bool // with the working tree
	since       release.Commit
	corrections []correction
}

// correction accepts a difference from one release.
type correction struct {
	release release.Commit
	field   string // a path, in which [] stands for every index
}

func parseScript(archive *txtar.Archive) (script, error) {
	s := script{files: map[string]string{}}
	for _, f := range archive.Files {
		s.files[f.Name] = string(f.Data)
	}

	since := release.First
	for i, line := range strings.Split(string(archive.Comment), "\n") {
		var err error
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case word == "" || word[0] == '#':
		case word == "since":
			since, err = releaseNamed(rest)
		case word == "corrects" && len(s.steps) > 0:
			err = s.steps[len(s.steps)-1].addCorrections(rest)
		default:
			command, fails := strings.CutPrefix(line, "! ")
			s.steps = append(s.steps, scriptStep{line: i + 1, command: command, fails: fails, since: since})
		}
		if err != nil {
			return s, fmt.Errorf("line %d: %w", i+1, err)
		}
	}

	if len(s.steps) == 0 {
		return s, errors.New("the script has no command")
	}
	return s, nil
}

func (s *scriptStep) addCorrections(text string) error {
	subject, wrongResult, _ := strings.Cut(text, ":")
	words := strings.Fields(subject)
	if len(words) < 2 || strings.TrimSpace(wrongResult) == "" {
		return errors.New(`want "corrects RELEASE,... FIELD...: THE WRONG RESULT"`)
	}

	for name := range strings.SplitSeq(words[0], ",") {
		c, err := releaseNamed(name)
		if err != nil {
			return err
		}
		if c.StateVersion() < s.since.StateVersion() {
			return fmt.Errorf("%s does not run this command; remove it from the correction", name)
		}

		for _, field := range words[1:] {
			s.corrections = append(s.corrections, correction{c, field})
		}
	}
	return nil
}

func releaseNamed(name string) (release.Commit, error) {
	i := slices.IndexFunc(release.All, func(c release.Commit) bool { return c.Name() == name })
	if i < 0 {
		return "", fmt.Errorf("%q is not a release", name)
	}
	return release.All[i], nil
}

// supportedBy returns the script up to the first step that needs a later release than v.
func (s script) supportedBy(v *version) script {
	if i := slices.IndexFunc(s.steps, func(step scriptStep) bool { return !v.has(step.since) }); i >= 0 {
		s.steps = s.steps[:i]
	}
	return s
}
