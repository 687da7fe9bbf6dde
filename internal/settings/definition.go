package settings

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Definition describes a setting.
type Definition struct {
	Name    string
	Summary string
	Kind    Kind
	Scope   Scope
	Default string // empty if the setting has no default, or if a flag provides it
	Secret  bool   // the value is stored encrypted and is never shown
	Flag    bool   // the node's flag of the same name applies while the setting is unset

	check func(value string) error // further validation, if any
}

// Kind is the type of a setting's value.
type Kind string

// The kinds of values.
const (
	KindText     Kind = "text" // one line
	KindFile     Kind = "file" // any number of lines
	KindList     Kind = "list" // separated by commas
	KindBool     Kind = "bool"
	KindNumber   Kind = "number"   // a positive integer
	KindDuration Kind = "duration" // such as 30s, 12h or 90d
)

// Scope says where a setting can be set.
type Scope string

// The scopes.
const (
	ClusterOnly Scope = "cluster"
	RepoOnly    Scope = "repo"
	Anywhere    Scope = "any" // a repository or group can override the cluster's value
)

// Lookup returns the definition of a setting or variable.
func Lookup(name string) (Definition, bool) {
	if variable, ok := strings.CutPrefix(name, VariablePrefix); ok {
		return Definition{
			Name: name, Kind: KindFile, Scope: Anywhere, Summary: "Environment variable " + variable + " for jobs",
		}, true
	}
	for _, d := range Catalog() {
		if d.Name == name {
			return d, true
		}
	}
	return Definition{}, false
}

// Parse validates a value and returns the form in which it is stored. Its error never contains a secret value.
func (d Definition) Parse(value string) (string, error) {
	value, err := d.Kind.parse(value)
	if err == nil && d.check != nil {
		err = d.check(value)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", d.Name, err)
	}
	return value, nil
}

func (k Kind) parse(value string) (string, error) {
	if k == KindFile {
		return value, nil
	}
	value = strings.TrimSpace(value)
	switch k {
	case KindList:
		value = strings.Join(splitList(value), ",")
	case KindBool:
		b, err := strconv.ParseBool(value)
		if err != nil {
			return "", fmt.Errorf("invalid value %.40q: use true or false", value)
		}
		return strconv.FormatBool(b), nil
	case KindNumber:
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 {
			return "", fmt.Errorf("invalid value %.40q: use a whole number of at least 1", value)
		}
		return strconv.Itoa(n), nil
	case KindDuration:
		_, err := parseDuration(value)
		return value, err
	}
	if value == "" || strings.ContainsAny(value, "\r\n\x00") {
		return "", errors.New("the value must be one line of text; unset the setting to remove it")
	}
	return value, nil
}

func splitList(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(", \t\r\n", r) })
}

// parseDuration is time.ParseDuration for positive durations. It also accepts a number of days.
func parseDuration(value string) (time.Duration, error) {
	text := value
	if days, err := strconv.ParseUint(strings.TrimSuffix(value, "d"), 10, 16); err == nil && strings.HasSuffix(value, "d") {
		text = fmt.Sprintf("%dh", days*24)
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("invalid value %.40q: use a duration such as 30s, 12h or 90d", value)
	}
	return d, nil
}
