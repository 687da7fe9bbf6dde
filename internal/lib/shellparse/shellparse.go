// Package shellparse parses shell scripts to which narwhal may add commands.
package shellparse

import (
	"fmt"
	"io"

	"mvdan.cc/sh/v3/syntax"
)

// Parse is like parser.Parse, but rejects a here-document that is not closed. Shells and the parser end it with the
// script, so it would consume any command that is added.
func Parse(parser *syntax.Parser, script io.Reader) (*syntax.File, error) {
	file, err := parser.Parse(script, "")
	if err != nil {
		return nil, err
	}

	for node := range syntax.Preorder(file) {
		r, ok := node.(*syntax.Redirect)
		if ok && (r.Op == syntax.Hdoc || r.Op == syntax.DashHdoc) && !r.ClosePos.IsValid() {
			return nil, fmt.Errorf("%s: unclosed here-document", r.Pos())
		}
	}
	return file, nil
}
