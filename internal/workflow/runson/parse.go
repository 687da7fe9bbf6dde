package runson

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// Rules is the parsed setting.
type Rules []rule

type rule struct {
	subject  string
	patterns []string // in lower case
	machine  Machine
	verb     Verb
}

// Parse parses rules such as "ubuntu-* image=debian:13 memory=8Gi". A new line or ";" ends a rule, and "#" starts a
// comment.
func Parse(texts ...string) (rules Rules, err error) {
	for line := range strings.Lines(strings.Join(texts, "\n")) {
		line, _, _ = strings.Cut(line, "#")
		for text := range strings.SplitSeq(line, ";") {
			words := strings.Fields(text)
			if len(words) == 0 {
				continue
			}
			r, err := parseRule(words)
			if err != nil {
				return nil, fmt.Errorf("rule %.80q: %w", strings.TrimSpace(text), err)
			}
			rules = append(rules, r)
		}
	}
	return rules, nil
}

func parseRule(words []string) (r rule, err error) {
	for _, subject := range []string{jobSubject, actionSubject} {
		if strings.HasPrefix(words[0], subject) {
			r.subject = subject
		}
	}

	r.patterns = strings.Split(strings.ToLower(words[0][len(r.subject):]), ",")
	for _, pattern := range r.patterns {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" || strings.Contains(pattern, "=") {
			return r, errors.New(`start with patterns that only commas separate, as in "ubuntu-*,linux" or "job=ci/*"`)
		}
	}

	options := words[1:]
	if r.subject != labelSubject {
		err = r.setVerb(options)
		return r, err
	}
	if len(options) == 0 {
		return r, errors.New("add " + optionList)
	}
	if len(options) == 1 && Verb(options[0]) == Skip {
		r.verb = Skip
		return r, nil
	}
	for _, option := range options {
		if err := r.machine.set(option); err != nil {
			return r, fmt.Errorf("%.60s: %w", option, err)
		}
	}
	return r, nil
}

const optionList = "image=IMAGE, cpu=CPUS, memory=SIZE, disk=SIZE, user=runner, label.NAME=VALUE, or only the word skip"

func (m *Machine) set(option string) (err error) {
	key, value, hasValue := strings.Cut(option, "=")
	label, isLabel := strings.CutPrefix(key, "label.")
	switch {
	case key == "image":
		m.Image, err = value, pipeline.CheckImage(value)
	case key == "cpu":
		m.CPU, err = pipeline.ParseCPU(value)
	case key == "memory":
		m.Memory, err = pipeline.ParseMemory(value)
	case key == "disk":
		m.Disk, err = pipeline.ParseSize(value)
	case key == "user":
		m.User = value
		if value != RunnerUser && value != "root" {
			err = errors.New("use user=runner or user=root")
		}
	case isLabel && hasValue && label != "":
		*m = Machine{Labels: map[string]string{label: value}}.or(*m)
	default:
		err = errors.New("unknown option; use " + optionList)
	}
	return err
}
