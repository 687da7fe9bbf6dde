package settings

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/duration"
	"github.com/codepr/narwhal/pipeline"
)

// Definition describes a setting.
type Definition struct {
	Name    string
	Summary string
	Kind    Kind
	Scope   Scope
	Default string // empty if the setting has no default; if Flag is set, the flag's default
	Secret  bool   // the value is stored encrypted and is never shown
	Flag    bool   // the node's flag of the same name applies while the setting is unset
	// Restricted is set if a permissive value puts other repositories or the nodes at risk. See CheckScopedAdmin.
	Restricted bool
	// Options lists the values of a KindChoice, from the strictest to the most permissive, or all entries that a
	// KindList can have.
	Options []Option

	// These fields describe the setting's form. Parse does not use them, and may accept more.
	Label   string
	Section string   // heading of related settings; empty for a RepoOnly setting
	Example string   // a value, or an entry of a list
	Units   []Option // set if the value is a number followed by one of these suffixes
	Limits  []Option // the suffixes that an entry of Options can have
	None    string   // the value of a list without entries, if it can have none

	check     func(value string) error           // further validation, if any
	normalize func(value string) (string, error) // like check, and returns the form to store
}

// Kind is the type of a setting's value.
type Kind string

// The kinds of values.
const (
	KindText     Kind = "text" // one line
	KindFile     Kind = "file" // any number of lines
	KindList     Kind = "list" // separated by commas
	KindBool     Kind = "bool"
	KindChoice   Kind = "choice"   // one of Definition.Choices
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
			check: func(value string) error { return checkVariable(variable, value) },
		}, true
	}

	d, ok := definitions()[name]
	return d, ok
}

// definitions returns the catalog by name. The leader reads several settings for each job that it places.
var definitions = sync.OnceValue(func() map[string]Definition {
	byName := make(map[string]Definition)
	for _, d := range Catalog() {
		byName[d.Name] = d
	}
	return byName
})

// Find is like Lookup, but returns an error with a suggestion if the name is unknown.
func Find(name string) (Definition, error) {
	if d, ok := Lookup(name); ok {
		return d, nil
	}
	var names []string
	for _, d := range Catalog() {
		names = append(names, d.Name)
	}
	suggestion := pipeline.Suggest(name, names)
	if variable := strings.TrimPrefix(name, "env."); suggestion == "" && variable == strings.ToUpper(variable) &&
		pipeline.CheckVariableName(variable) == nil {
		suggestion = VariablePrefix + variable
	}
	if suggestion != "" {
		return Definition{}, fmt.Errorf("unknown setting %.60q: did you mean %s?", name, suggestion)
	}
	return Definition{}, fmt.Errorf("unknown setting %.60q; valid settings: %s, and %sNAME for a variable",
		name, strings.Join(names, ", "), VariablePrefix)
}

// CheckScope returns an error if the setting cannot be set for a repository or group, or for the cluster if repo is
// empty.
func (d Definition) CheckScope(repo string) error {
	switch {
	case d.Scope == ClusterOnly && repo != "":
		return fmt.Errorf("%s applies to the whole cluster; set it without a repository", d.Name)
	case d.Scope == RepoOnly && (repo == "" || fsm.IsGroup(repo)):
		return fmt.Errorf("%s applies to a single repository; name one with --repo", d.Name)
	}
	return nil
}

const needsClusterAdmin = "requires an admin token for all repositories"

// CheckScopedAdmin returns an error if an admin who is limited to some repositories may not set a parsed value. Such
// an admin can only tighten a Restricted setting: turn it off, or set a limit that is at most the one in current, the
// values that apply to the scope now.
func (d Definition) CheckScopedAdmin(value string, current Values) error {
	limit, _ := current.Text(d.Name)
	switch {
	case !d.Restricted:
	case d.Kind == KindBool:
		if value == "true" {
			return fmt.Errorf("turning on %s %s", d.Name, needsClusterAdmin)
		}
	case d.Kind == KindChoice:
		if value == d.loosestChoice() || d.loosens(cmp.Or(limit, d.Default), value) {
			return fmt.Errorf("setting %s to %s %s", d.Name, value, needsClusterAdmin)
		}
	case d.Kind != KindNumber && d.Kind != KindDuration:
		return fmt.Errorf("setting %s %s", d.Name, needsClusterAdmin)
	case d.loosens(limit, value):
		return fmt.Errorf("raising %s above %s %s", d.Name, limit, needsClusterAdmin)
	}
	return nil
}

// CheckScopedUnset returns an error if an admin who is limited to some repositories may not unset the setting of a
// repository or group, because the inherited value may be more permissive.
func (d Definition) CheckScopedUnset(state *fsm.State, scope string) error {
	own, ok := state.Setting(scope, d.Name)
	if !d.Restricted || scope == "" || !ok || own.Repo != scope {
		return nil
	}
	parents := slices.DeleteFunc(fsm.SecretScopes(scope), func(s string) bool { return s == scope })
	if inherited, _ := For(state, parents[0]).Text(d.Name); d.loosens(own.Value, inherited) {
		return fmt.Errorf("removing %s of %s could loosen it, which %s", d.Name, scope, needsClusterAdmin)
	}
	return nil
}

// loosens reports whether the value next may be more permissive than old. next is empty if there is no value, or if
// each node's flag applies.
func (d Definition) loosens(old, next string) bool {
	switch d.Kind {
	case KindBool:
		return old == "false" && next != "false"
	case KindChoice:
		return slices.Index(d.Choices(), cmp.Or(next, d.loosestChoice())) > slices.Index(d.Choices(), old)
	case KindNumber:
		limit, _ := strconv.Atoi(old)
		n, _ := strconv.Atoi(next)
		return n > limit
	case KindDuration:
		limit, _ := positiveDuration(old)
		duration, _ := positiveDuration(next)
		return old != "" && (next == "" || duration > limit) // no value means no limit
	default:
		return next != "" && next != old
	}
}

func (d Definition) loosestChoice() string { return d.Options[len(d.Options)-1].Value }

// MaxValue is the size limit of a value in bytes.
const MaxValue = 64 << 10

// Parse validates a value and returns the form in which it is stored. Its error never contains a secret value.
func (d Definition) Parse(value string) (string, error) {
	if len(value) > MaxValue {
		return "", fmt.Errorf("%.60s: the value has %d bytes; the limit is %d", d.Name, len(value), MaxValue)
	}
	value, err := d.Kind.parse(value)
	if err == nil && d.Kind == KindChoice {
		value, err = d.parseChoice(value)
	}
	if err == nil && d.normalize != nil {
		value, err = d.normalize(value)
	}
	if err == nil && d.check != nil {
		err = d.check(value)
	}
	if err != nil {
		return "", fmt.Errorf("%.60s: %w", d.Name, err)
	}
	return value, nil
}

// parseChoice ignores letter case, and accepts the same spellings of true and false as KindBool.
func (d Definition) parseChoice(value string) (string, error) {
	choice := strings.ToLower(value)
	if b, err := strconv.ParseBool(value); err == nil {
		choice = strconv.FormatBool(b)
	}
	if !slices.Contains(d.Choices(), choice) {
		return "", fmt.Errorf("invalid value %.40q: use one of %s", value, strings.Join(d.Choices(), ", "))
	}
	return choice, nil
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
		_, err := positiveDuration(value)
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

func positiveDuration(value string) (time.Duration, error) {
	d, err := duration.Parse(value)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("invalid value %.40q: use a duration such as 30s, 12h or 90d", value)
	}
	return d, nil
}
