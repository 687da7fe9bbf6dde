package dotenv

import (
	"maps"
	"testing"
)

func TestValues(t *testing.T) {
	for line, want := range map[string]string{
		`A=abcd`:                      "abcd",
		`A=abcd # staging`:            "abcd",
		"A=abcd\t# staging":           "abcd",
		`A="abcd" # staging`:          "abcd",
		`A="abcd"# staging`:           "abcd",
		`A="abcd" # the "old" "one"`:  "abcd",
		`A='abcd' # Ann's`:            "abcd",
		`A="abcd" `:                   "abcd",
		"  export\tA = 'abcd'":        "abcd",
		`A = abcd `:                   "abcd",
		"\ufeffA=abcd\r":              "abcd",
		"A=old\n\n # comment\nA=abcd": "abcd",
		`A=`:                          "",
		`A= # unused`:                 "",
		`A=""`:                        "",
		`A=" a # b "`:                 " a # b ",
		`A=#a#b==`:                    "#a#b==",
		`A=it's`:                      "it's",
		`A=pa$word${B}$$`:             "pa$word${B}$$",
		`A="$B\n\"x\" #y"`:            `$B\n\"x\" #y`,
		`A="C:\dir\"`:                 `C:\dir\`,
		`A="C:\dir\" # path`:          `C:\dir\`,
		`A="{"color":"#fff"}"`:        `{"color":"#fff"}`,
		"A=\"one \r\n# two\r\n\" # x": "one \n# two\n",
		"A=\"one\nQUJD=\"":            "one\nQUJD=",
		"A='{\n\"a\": \"b\"\n}'":      "{\n\"a\": \"b\"\n}",
	} {
		got, err := Parse("f", []byte(line+"\nB=\"two words\"\n"))
		if err != nil || !maps.Equal(got, map[string]string{"A": want, "B": "two words"}) {
			t.Errorf("%q: got %q, %v; want %q", line, got, err, want)
		}
	}
}

func TestErrors(t *testing.T) {
	for file, want := range map[string]string{
		"A=b\nsesame\n":         "f:2: want NAME=value",
		"=sesame\n":             "f:1: want NAME=value",
		"A=b\nB='sesame\ntwo\n": "f:2: the quote is not closed",
		"A=\"sesame\nB=\"x\"\n": "f:1: the quote is not closed",
		"A=\"ses\"ame\nB=\"x\"": "f:1: the quote is not closed",
		"A\x00=\x00b\x00\n\x00": "f:1: found a NUL byte; save the file as UTF-8",
	} {
		if _, err := Parse("f", []byte(file)); err == nil || err.Error() != want {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
	}
}
