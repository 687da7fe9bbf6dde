package web

// This file converts between the stored value of a setting and its form, as the catalog of package settings describes it.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/settings"
)

var boolOptions = []option{{"true", "On"}, {"false", "Off"}}

// definitionOf returns the catalog's entry for a setting. During an upgrade, the leader may have more settings than this
// node. They get a plain field.
func definitionOf(v api.Setting) settings.Definition {
	if d, ok := settings.Lookup(v.Name); ok {
		return d
	}
	d := settings.Definition{Name: v.Name, Label: v.Name, Kind: settings.Kind(v.Kind)}
	for _, choice := range v.Choices {
		d.Options = append(d.Options, settings.Option{Value: choice, Label: choice})
	}
	return d
}

// settingField returns the control for a setting. The API's errors start with the setting's name.
func settingField(v api.Setting) *field {
	d := definitionOf(v)
	f := &field{
		Name: v.Name, Kind: textField, Label: cmp.Or(d.Label, "Value"), Value: v.Value, Placeholder: d.Example,
		Required: !isVariable(v) && d.None == "", Options: formOptions(d.Options),
	}
	switch {
	case v.Secret && d.Kind == settings.KindFile:
		f.Kind = secretLinesField
	case v.Secret:
		f.Kind = passwordField
	case d.Kind == settings.KindFile:
		f.Kind = linesField
	case d.Kind == settings.KindBool:
		f.Kind, f.Options = selectField, boolOptions
	case d.Kind == settings.KindChoice:
		f.Kind = selectField
	case d.Kind == settings.KindList:
		setListControl(f, d)
	case d.Units != nil:
		setAmountControl(f, d)
	}
	return f
}

func setListControl(f *field, d settings.Definition) {
	f.Checked = strings.Split(f.Value, ",")
	switch {
	case d.Limits != nil:
		f.Kind, f.Suffixes = grantsField, formOptions(d.Limits)
	case d.Options != nil:
		f.Kind = checkboxesField
	default:
		f.Kind, f.Value, f.Help = linesField, strings.Join(f.Checked, "\n"), "One on each line."
	}
}

// setAmountControl makes f a number with a unit. A value such as 1h30m cannot be shown that way, and stays text.
func setAmountControl(f *field, d settings.Definition) {
	number, unit, ok := splitAmount(d, cmp.Or(f.Value, d.Example, "1"))
	if !ok {
		return
	}
	f.Kind, f.Unit, f.Suffixes, f.Placeholder = amountField, unit.Value, formOptions(d.Units), ""
	if f.Value != "" {
		f.Value = number
	}
}

var amountPattern = lazyregexp.New(`^(\d+(?:\.\d+)?)(\D*)$`)

// splitAmount splits a value into a number and one of a setting's units. ok is false if it has another form.
func splitAmount(d settings.Definition, value string) (number string, unit settings.Option, ok bool) {
	if m := amountPattern.FindStringSubmatch(value); m != nil {
		if i := slices.IndexFunc(d.Units, func(u settings.Option) bool { return u.Value == m[2] }); i >= 0 {
			return m[1], d.Units[i], true
		}
	}
	return "", settings.Option{}, false
}

func formOptions(all []settings.Option) (out []option) {
	for _, o := range all {
		out = append(out, option(o))
	}
	return out
}

// browserLineBreaks converts line breaks as a textarea and form.bind do.
var browserLineBreaks = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// submittedValue returns the value to store for the input of a setting's field. A form loses the order of a list's
// entries and the kind of line breaks, so input that differs only in those keeps the current value.
func submittedValue(v api.Setting, f *field, in values) string {
	if f.Kind == checkboxesField || f.Kind == grantsField {
		current := slices.Sorted(strings.SplitSeq(v.Value, ","))
		if slices.Equal(slices.Sorted(slices.Values(in.Values[f.Name])), current) {
			return v.Value
		}
		return cmp.Or(strings.Join(in.Values[f.Name], ","), definitionOf(v).None)
	}
	if in.Get(f.Name) == browserLineBreaks.Replace(v.Value) {
		return v.Value
	}
	return in.text(f.Name)
}

// labeledValue returns a stored value in the words of its form, such as "90 days" for 90d.
func labeledValue(d settings.Definition, value string) string {
	if number, unit, ok := splitAmount(d, value); ok {
		if number == "1" {
			unit.Label = strings.TrimSuffix(unit.Label, "s")
		}
		return number + " " + unit.Label
	}
	switch d.Kind {
	case settings.KindBool:
		return labelOf(boolOptions, nil, value)
	case settings.KindChoice, settings.KindList:
		entries := strings.Split(value, ",")
		for i, entry := range entries {
			entries[i] = labelOf(formOptions(d.Options), formOptions(d.Limits), entry)
		}
		return strings.Join(entries, ", ")
	}
	return value
}

// labelOf returns the label of a value, which may end in one of the suffixes. It returns an unknown value unchanged.
func labelOf(all, suffixes []option, value string) string {
	for _, o := range all {
		if o.Value == value {
			return o.Label
		}
		for _, suffix := range suffixes {
			if o.Value+suffix.Value == value {
				return o.Label + " (" + suffix.Label + ")"
			}
		}
	}
	return value
}
