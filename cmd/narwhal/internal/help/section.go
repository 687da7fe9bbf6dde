package help

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// sectionKey is the flag annotation that holds the title of the flag's section.
const sectionKey = "narwhal_help_section"

// DefaultTitle is the title of the flags that were not added with AddSection.
const DefaultTitle = "Flags"

// Section is a list of flags that help shows under one title.
type Section struct {
	Title string
	Flags *pflag.FlagSet
}

// AddSection adds the flags that define creates to f. Help lists them under title. Several calls may use the same
// title.
func AddSection(f *pflag.FlagSet, title string, define func(*pflag.FlagSet)) {
	section := newSection(title)
	define(section.Flags)
	section.Flags.VisitAll(func(flag *pflag.Flag) {
		_ = section.Flags.SetAnnotation(flag.Name, sectionKey, []string{title}) // fails only for an unknown flag
		f.AddFlag(flag)
	})
}

// Sections returns the visible flags of f by section, without empty sections. The default section comes first. The
// other sections, and the flags in each, are in the order in which they were defined.
func Sections(f *pflag.FlagSet) []Section {
	defer func(sorted bool) { f.SortFlags = sorted }(f.SortFlags)
	f.SortFlags = false
	sections := []Section{newSection(DefaultTitle)}
	f.VisitAll(func(flag *pflag.Flag) {
		title := DefaultTitle
		if titles := flag.Annotations[sectionKey]; len(titles) > 0 {
			title = titles[0]
		}
		i := slices.IndexFunc(sections, func(s Section) bool { return s.Title == title })
		if i < 0 {
			i, sections = len(sections), append(sections, newSection(title))
		}
		if !flag.Hidden {
			sections[i].Flags.AddFlag(forHelp(flag))
		}
	})
	return slices.DeleteFunc(sections, func(s Section) bool { return !s.Flags.HasFlags() })
}

// forHelp returns a flag as help shows it. pflag would add "[=true|false]" to each flag of the type "bool".
func forHelp(flag *pflag.Flag) *pflag.Flag {
	if flag.Value.Type() != "bool" {
		return flag
	}

	shown := *flag
	shown.Value = plainSwitch{flag.Value}
	return &shown
}

// plainSwitch is a boolean flag of a type that pflag prints without a value.
type plainSwitch struct{ pflag.Value }

func (plainSwitch) Type() string     { return "boolfunc" }
func (plainSwitch) IsBoolFlag() bool { return true }

func newSection(title string) Section {
	f := pflag.NewFlagSet(title, pflag.ContinueOnError)
	f.SortFlags = false
	return Section{Title: title, Flags: f}
}

// hasOwnFlags reports whether cmd has a flag other than --help and --version, which cobra adds.
func hasOwnFlags(cmd *cobra.Command) bool {
	found := false
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		found = found || len(flag.Annotations[cobra.FlagSetByCobraAnnotation]) == 0
	})
	return found
}
