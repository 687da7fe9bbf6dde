package condition

// "when" cannot read a secret, but "if" can test whether one is set. This file moves such tests out of a Set.

import (
	"errors"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

const (
	secretPrefix = "secrets."
	maxSecrets   = 4 // in the "if" of one job or step; Separate tries each combination
)

// Secret returns the value of a secret, for a comparison with the empty string.
func Secret(name string) draft.Text { return draft.Ref(secretPrefix + draft.SecretName(name)) }

// Separate returns sets without tests of secrets, and the "if" that must hold too. If the other tests depend on which
// secrets are set, the result matches computed values instead.
func (c Comparer) Separate(sets ...Set) (rest []Set, expression string, err error) {
	secrets, err := secretsIn(sets)
	if err != nil || secrets == nil {
		return sets, "", err
	}
	var holds []bool // by the bits of the secrets that are set
	for bits := range 1 << min(len(secrets), maxSecrets) {
		decided := replaceSecrets(sets, func(subject string) Formula {
			return Const(bits>>slices.Index(secrets, subject)&1 == 1)
		})
		holds = append(holds, slices.ContainsFunc(decided, func(s Set) bool { return !s.IsEmpty() }))
		same := func(a, b Set) bool { return a.Within(b) && b.Within(a) }
		if len(secrets) > maxSecrets || holds[bits] && rest != nil && !slices.EqualFunc(rest, decided, same) {
			return replaceSecrets(sets, c.computedSecret), "", nil
		}
		if holds[bits] {
			rest = decided
		}
	}
	if rest == nil {
		return make([]Set, len(sets)), "", nil
	}
	return rest, secretTests(secrets, holds), nil
}

func (c Comparer) computedSecret(subject string) Formula {
	name, _ := c.Values.Evaluate("has_"+strings.TrimPrefix(subject, secretPrefix), subject+" != ''").Name()
	return Is(name, "true")
}

func secretsIn(sets []Set) (subjects []string, err error) {
	for _, s := range sets {
		for _, t := range slices.Concat(s[:]...) {
			for _, a := range t {
				switch {
				case !strings.HasPrefix(a.subject, secretPrefix):
				case !slices.Equal(a.globs, anyText()):
					return nil, errors.New("a condition can only test whether a secret is set, but this one reads the value of " +
						strings.TrimPrefix(a.subject, secretPrefix))
				case !slices.Contains(subjects, a.subject):
					subjects = append(subjects, a.subject)
				}
			}
		}
	}
	return subjects, nil
}

// replaceSecrets returns sets with another formula for each test that a secret is set.
func replaceSecrets(sets []Set, isSet func(subject string) Formula) []Set {
	replace := func(a atom) Formula {
		switch {
		case !strings.HasPrefix(a.subject, secretPrefix):
			return Formula{{a}}
		case a.negated:
			return isSet(a.subject).Not()
		}
		return isSet(a.subject)
	}
	out := make([]Set, len(sets))
	for i, s := range sets {
		out[i] = Where(func(e Event) (f Formula) {
			for _, t := range s[e] {
				all := Const(true)
				for _, a := range t {
					all = all.And(replace(a))
				}
				f = f.Or(all)
			}
			return f
		})
	}
	return out
}

// secretTests returns an expression with the truth table holds, or "" if that is always true.
func secretTests(secrets []string, holds []bool) string {
	var alternatives []string
	for bits := range holds {
		if !holds[bits] {
			continue
		}
		var tests []string
		ignored := 0 // the bits that do not matter in this alternative
		for i, subject := range secrets {
			matters := false
			for other := range holds {
				matters = matters || !holds[other] && (other^bits)&^(ignored|1<<i) == 0
			}
			if !matters {
				ignored |= 1 << i
			} else {
				tests = append(tests, subject+[]string{" == ''", " != ''"}[bits>>i&1])
			}
		}
		if alternative := strings.Join(tests, " && "); !slices.Contains(alternatives, alternative) {
			alternatives = append(alternatives, alternative)
		}
	}
	return strings.Join(alternatives, " || ")
}
