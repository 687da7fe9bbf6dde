package workflowcmd

import (
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for line, want := range map[string][]string{ // name, property "file", data
		"::error::text":                         {"error", "", "text"},
		" \t::ERROR File=a.go,line=1::a::b\r":   {"error", "a.go", "a::b"},
		"::endgroup::":                          {"endgroup", "", ""},
		"::error ::x":                           {"error", "", "x"},
		"::error line=1, file=a=b ::x":          {"error", "a=b", "x"},
		"::error file=a,,file=b,file=,file::x":  {"error", "b", "x"},
		"::error file=%3A%2C%0A%25::%0D%0A%3A":  {"error", ":,\n%", "\r\n%3A"},
		"::error file=%253A::%250A %0a 100%":    {"error", "%3A", "%0A %0a 100%"},
		"::error":                               nil,
		"::::x":                                 nil,
		"std::vector::size":                     nil,
		"\x1b[31m::error::x":                    nil,
		"echo ::error::x":                       nil,
		"##[error]the older syntax is not read": nil,
	} {
		var got []string
		if c, ok := Parse(line); ok {
			got = []string{c.Name, c.Property("file"), c.Data()}
		}
		if !slices.Equal(got, want) {
			t.Errorf("Parse(%q) = %q, want %q", line, got, want)
		}
	}
}

func TestFilter(t *testing.T) {
	var f Filter
	var accepted []string
	for _, line := range []string{
		"::a::", "::stop-commands::Token", "::b::", "::stop-commands::other", "::other::", "::c::", "::TOKEN::", "::d::",
		"::stop-commands::", "::e::",
	} {
		if c, _ := Parse(line); f.Accept(c) {
			accepted = append(accepted, c.Name)
		}
	}
	if got := strings.Join(accepted, " "); got != "a d e" {
		t.Errorf("accepted %s, want a d e", got)
	}
}

func FuzzEscaping(f *testing.F) {
	f.Add("a,b::c%3A", "100%\r\n%0A::\r")
	f.Fuzz(func(t *testing.T, title, data string) {
		titles := Escapings(title)
		escapedData := strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A").Replace(data)
		if !slices.Contains(Escapings(data), escapedData) {
			t.Errorf("the escapings of %q lack %q", data, escapedData)
		}
		line := "::notice title=" + titles[len(titles)-1] + ",line=1::" + escapedData
		c, ok := Parse(line)
		if !ok || c.Property("title") != title || c.Property("line") != "1" || c.Data() != data || !MayStart(line[:1]) {
			t.Errorf("%q has the title %q and the data %q", line, c.Property("title"), c.Data())
		}
	})
}
