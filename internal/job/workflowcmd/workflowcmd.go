// Package workflowcmd parses the workflow commands of GitHub Actions, which a step prints as lines of its output:
//
//	::name key=value,key=value::data
//
// It knows the syntax and stop-commands. The caller decides which names exist and what they do. Only ParseLegacy
// reads the older syntax, ##[name key=value;key=value]data.
//
// Invariant: parsing takes linear time, and Parse reverses each escape that Escapings makes.
//
// Start reading at Parse.
package workflowcmd

import (
	"strings"
	"unicode"
)

const delimiter = "::"

// Command is a parsed line.
type Command struct {
	Name       string // in lower case
	properties string
	data       string
}

// Parse parses a line without its line feed. Only white space may precede a command.
func Parse(line string) (c Command, ok bool) {
	rest, ok := strings.CutPrefix(strings.TrimLeftFunc(line, unicode.IsSpace), delimiter)
	if !ok {
		return Command{}, false
	}
	head, data, ok := strings.Cut(rest, delimiter)
	name, properties, _ := strings.Cut(head, " ")
	if !ok || name == "" {
		return Command{}, false
	}
	return Command{strings.ToLower(name), strings.TrimSpace(properties), strings.TrimSuffix(data, "\r")}, true
}

// MayStart reports whether more text can make a command of the start of a line.
func MayStart(start string) bool { return mayStartWith(start, delimiter) }

func mayStartWith(start, prefix string) bool {
	start = strings.TrimLeftFunc(start, unicode.IsSpace)
	return strings.HasPrefix(start, prefix) || strings.HasPrefix(prefix, start)
}

// New returns a command without properties.
func New(name, data string) Command { return Command{Name: name, data: dataEscaper.Replace(data)} }

// With returns c with a further property, unless value is empty.
func (c Command) With(key, value string) Command {
	if value != "" {
		c.properties = strings.TrimPrefix(c.properties+","+propertyEscaper.Replace(key)+"="+propertyEscaper.Replace(value), ",")
	}
	return c
}

// String returns the line that Parse reads as c.
func (c Command) String() string {
	return delimiter + strings.TrimSuffix(c.Name+" "+c.properties, " ") + delimiter + c.data
}

// Data returns the unescaped text after the second "::".
func (c Command) Data() string { return dataUnescaper.Replace(c.data) }

// RawData returns that text as it was printed.
func (c Command) RawData() string { return c.data }

// Property returns the unescaped value of a property, or "". It ignores the case of key and the spaces around it. If
// a key is repeated, its last value counts.
func (c Command) Property(key string) string {
	var found string
	for pair := range strings.SplitSeq(c.properties, ",") {
		if k, value, _ := strings.Cut(pair, "="); value != "" && strings.EqualFold(strings.TrimSpace(k), key) {
			found = value
		}
	}
	return propertyUnescaper.Replace(found)
}

var (
	lineBreakEscaper  = strings.NewReplacer("\r", "%0D", "\n", "%0A")
	dataEscaper       = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A")
	propertyEscaper   = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A", ":", "%3A", ",", "%2C")
	dataUnescaper     = strings.NewReplacer("%25", "%", "%0D", "\r", "%0A", "\n")
	propertyUnescaper = strings.NewReplacer("%25", "%", "%0D", "\r", "%0A", "\n", "%3A", ":", "%2C", ",")
)

// Escapings returns text as it can be written in a command. Scripts escape only the characters that they expect, so
// there is a result for each choice among "%", ":" and ",": at most eight, and all with their line breaks escaped. The
// last one has every escape.
func Escapings(text string) []string {
	list := []string{text}
	for _, e := range [][2]string{{"%", "%25"}, {":", "%3A"}, {",", "%2C"}} { // "%" first: the others add one
		if strings.Contains(text, e[0]) {
			for _, earlier := range list {
				list = append(list, strings.ReplaceAll(earlier, e[0], e[1]))
			}
		}
	}
	for i := range list {
		list[i] = lineBreakEscaper.Replace(list[i])
	}
	return list
}

// Filter applies stop-commands to the commands of one step. The zero value accepts commands.
type Filter struct {
	token string // the name that resumes commands; empty if they are not stopped
}

// Accept reports whether the step's next command takes effect. It rejects the commands from "::stop-commands::TOKEN"
// through "::TOKEN::".
func (f *Filter) Accept(c Command) bool {
	switch {
	case f.token != "":
		if c.Name == f.token {
			f.token = ""
		}
		return false
	case c.Name == "stop-commands":
		f.token = strings.ToLower(c.Data())
		return false
	}
	return true
}
