package help

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// sectionKey is the flag annotation that holds the title of the flag's section.
const sectionKey = "narwhal_help_section"

// commonKey is the command annotation that holds the names of its common flags, separated by spaces.
const commonKey = "narwhal_help_common"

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

// SetCommonFlags makes cmd's --help list the named flags first. The manual keeps them in their sections.
func SetCommonFlags(cmd *cobra.Command, names ...string) {
	if cmd.Annotations == nil {
		cmd.Annotations = make(map[string]string)
	}
	cmd.Annotations[commonKey] = strings.Join(names, " ")
}

// usageSections returns the sections of cmd's --help. If cmd has common flags, they join the default section.
func usageSections(cmd *cobra.Command) []Section {
	sections := Sections(cmd.Flags())
	names := strings.Fields(cmd.Annotations[commonKey])
	if len(names) == 0 {
		return sections
	}

	common := newSection("Common flags")
	for _, name := range names {
		common.Flags.AddFlag(forHelp(cmd.Flag(name)))
	}

	shown := []Section{common}
	for _, s := range sections {
		rest := common
		if s.Title != DefaultTitle {
			rest = newSection(s.Title)
			shown = append(shown, rest)
		}
		s.Flags.VisitAll(func(flag *pflag.Flag) {
			if !slices.Contains(names, flag.Name) {
				rest.Flags.AddFlag(flag)
			}
		})
	}
	return shown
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
