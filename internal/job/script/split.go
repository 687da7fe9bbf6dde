package script

import (
	"io"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/shellparse"
)

// command is one entry, or several entries that form one shell construct.
type command struct {
	text string
	// unterminated is set if the command may open a quote, block or here-document that no later entry closes.
	unterminated bool
}

// source returns the command as it appears in the script. An unterminated command is wrapped in eval, so that it
// cannot consume the commands after it.
func (c command) source() string {
	if !c.unterminated {
		return c.text
	}
	return "eval '" + strings.ReplaceAll(c.text, "'", `'\''`) + "'"
}

// separator returns the text between narwhal's own statements and the command. They share a line, which preserves the
// line numbers in the shell's messages. The exception is a command that is not valid in every shell: a shell parses a
// whole line before it runs any of it, so a syntax error would suppress the marker and blame the previous command.
func (c command) separator() string {
	parser := syntax.NewParser(syntax.Variant(syntax.LangPOSIX))
	if _, err := shellparse.Parse(parser, strings.NewReader(c.source())); err != nil {
		return "\n"
	}
	return "; "
}

// readsPipeStatus matches an entry that inspects the pipeline in the previous entry. A check between the two would
// overwrite PIPESTATUS.
var readsPipeStatus = lazyregexp.New(`^[^|]*\$\{?PIPESTATUS`)

// split groups entries into commands. An entry that leaves a construct open, such as "if a; then" or "a &&", is joined
// with the entries that complete it. Entries that do not parse stay separate, and the shell reports the error.
func split(entries []string) []command {
	if len(entries) < 2 {
		return []command{{text: strings.Join(entries, "")}}
	}
	var commands []command
	for len(entries) > 0 {
		r := &entryReader{parser: syntax.NewParser(syntax.Variant(syntax.LangBash)), entries: entries}
		_, err := shellparse.Parse(r.parser, r)
		commands = append(commands, r.commands...)
		for _, entry := range entries[r.start:r.next] {
			commands = append(commands, command{text: entry, unterminated: err != nil && r.eof})
		}
		entries = entries[r.next:]
	}
	return commands
}

// entryReader feeds the parser one entry at a time, and ends a command whenever the parser is between statements.
type entryReader struct {
	parser   *syntax.Parser
	entries  []string
	commands []command
	start    int    // index of the first entry that is not in commands
	next     int    // index of the next entry to read
	unread   string // remainder of the current entry
	eof      bool
}

// Read implements io.Reader.
func (r *entryReader) Read(p []byte) (int, error) {
	if r.unread == "" {
		r.eof = r.next == len(r.entries)
		if r.next > r.start && !r.parser.Incomplete() && (r.eof || !readsPipeStatus.MatchString(r.entries[r.next])) {
			r.commands = append(r.commands, command{text: strings.Join(r.entries[r.start:r.next], "\n")})
			r.start = r.next
		}
		if r.eof {
			return 0, io.EOF
		}
		r.unread = terminate(r.entries[r.next])
		r.next++
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// terminate adds the line end to an entry. If the entry ends in a comment whose last character is a backslash, it adds
// a space first: the parser would continue the line, which shells do not.
func terminate(entry string) string {
	if !strings.HasSuffix(entry, `\`) {
		return entry + "\n"
	}
	file, err := syntax.NewParser(syntax.KeepComments(true)).Parse(strings.NewReader(entry+" "), "")
	if err != nil {
		return entry + "\n"
	}
	end := "\n"
	syntax.Walk(file, func(node syntax.Node) bool {
		if c, ok := node.(*syntax.Comment); ok && int(c.End().Offset()) >= len(entry) {
			end = " \n"
		}
		return true
	})
	return entry + end
}
