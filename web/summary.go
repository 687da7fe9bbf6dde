package web

// This file renders the Markdown that jobs write to $NARWHAL_SUMMARY. Any job can write it, also one of a fork.

import (
	"bytes"
	"html/template"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/renderer/html"
	"github.com/yuin/goldmark/v2/text"
	"github.com/yuin/goldmark/v2/util"
)

// summaryParser has no parsers for HTML, so HTML in a summary is shown as text.
var summaryParser = sync.OnceValue(func() parser.Parser {
	return parser.New(
		parser.WithDefaultParsers(false),
		parser.WithBlockParsers(inOrder[parser.BlockParser](
			parser.NewSetextHeadingParser(), parser.NewThematicBreakParser(), depthLimited{parser.NewListParser()},
			parser.NewListItemParser(), parser.NewCodeBlockParser(), parser.NewATXHeadingParser(),
			parser.NewFencedCodeBlockParser(), depthLimited{parser.NewBlockquoteParser()},
			parser.NewParagraphParser())...),
		parser.WithInlineParsers(inOrder(
			parser.NewCodeSpanParser(), parser.NewLinkParser(), parser.NewAutoLinkParser(), parser.NewEmphasisParser())...),
		parser.WithExtensions(extension.NewTableParser(), extension.NewStrikethroughParser(), newLinkifyParser()),
	)
})

// newLinkifyParser returns a parser that turns bare addresses into links. By default, the library continues an address
// up to a space or a "<", which includes a closing bracket after the host, and text in scripts without spaces.
func newLinkifyParser() parser.Extension {
	const (
		host     = `[\w#%+.:=@~-]{1,256}\.[a-z]+`
		excluded = `[:^graph:]*<\\|` // the characters that end a path
	)
	return extension.NewLinkifyParser(
		extension.WithURLRegexp(regexp.MustCompile(`^(?:https?|ftp)://`+host+`(?::\d+)?(?:[/?#][^`+excluded+`]*)?`)),
		extension.WithWWWRegexp(regexp.MustCompile(`^www\.`+host+`(?:[/?#][^$`+excluded+`]*)?`)),
	)
}

// summaryRenderer aligns tables by an attribute, because the Content-Security-Policy forbids inline styles.
var summaryRenderer = sync.OnceValue(func() html.Renderer {
	table := extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	return html.New(html.WithExtensions(table, extension.NewStrikethroughHTMLRenderer()))
})

// maxSummaryDepth limits the nesting of blocks. A list and its item are two blocks.
const maxSummaryDepth = 16

// depthLimited is a parser of nested blocks that leaves the markers beyond maxSummaryDepth as text. The time and memory
// for every line, even a blank one, grow with the number of open blocks.
type depthLimited struct{ parser.BlockParser }

// Open implements parser.BlockParser.
func (p depthLimited) Open(parent ast.Node, reader text.Reader, pc parser.Context) (ast.Node, parser.State) {
	depth := 0
	for n := parent.Parent(); n != nil; n = n.Parent() {
		depth++
	}
	if depth >= maxSummaryDepth {
		return nil, parser.NoChildren
	}
	return p.BlockParser.Open(parent, reader, pc)
}

// inOrder gives parsers descending precedence.
func inOrder[P any](parsers ...P) (all []util.PrioritizedValue[P]) {
	for i, p := range parsers {
		all = append(all, util.Prioritized(p, 100*(i+1)))
	}
	return all
}

// renderSummary converts a summary to HTML. The result loads nothing, and links only to web and mail addresses.
func renderSummary(markdown string) template.HTML {
	if !tooComplex(markdown) {
		source := []byte(markdown)
		doc := summaryParser().Parse(source)
		sanitize(doc, source)

		var out bytes.Buffer
		if summaryRenderer().Render(&out, source, doc) == nil {
			return template.HTML(out.String()) //nolint:gosec // the renderer escapes all text
		}
	}
	return template.HTML("<pre>" + template.HTMLEscapeString(markdown) + "</pre>") //nolint:gosec // escaped
}

// tooComplex reports whether rendering could take far more time or memory than the size of the text suggests. The parser
// pads each row of a table to the width of its header, and is quadratic in the markup of a line.
func tooComplex(markdown string) bool {
	const maxLineMarkup = 500
	width, padding := 0, 0 // in cells
	for line := range strings.Lines(markdown) {
		markup := 0
		for _, mark := range []string{"[", "<", ">", "*", "~", "- ", "+ ", ". ", ") "} {
			markup += strings.Count(line, mark)
		}
		if strings.Trim(line, " \t\r\n") == "" { // a blank line ends a table
			width = 0
		}
		cells := strings.Count(line, "|")
		width = max(width, cells)
		padding += width - cells
		if markup > maxLineMarkup || padding > len(markdown) {
			return true
		}
	}
	return false
}

// sanitize turns images into links and unsafe links into text, and moves the headings below those of the page.
func sanitize(n ast.Node, source []byte) {
	for child := n.FirstChild(); child != nil; {
		next := child.NextSibling()
		sanitize(child, source)
		switch c := child.(type) {
		case *ast.Heading:
			c.Level = min(c.Level+3, 6)
		case *ast.Link:
			replaceWithLink(c, c.Destination, source)
		case *ast.Image:
			replaceWithLink(c, c.Destination, source)
		case *ast.AutoLink:
			if !safeLink(c.Destination.Str(source)) {
				label := text.NewSingleLineValueFromString(c.Label.Str(source), text.NewDecoder())
				n.ReplaceChild(c, ast.NewText(label))
			}
		}
		child = next
	}
}

// replaceWithLink replaces a link or an image by a link with the same text, or by only the text if that is not safe or
// would nest links.
func replaceWithLink(n ast.Node, destination text.SingleLineValue, source []byte) {
	if hasNoText(n) {
		n.AppendChild(ast.NewText(destination))
	}

	parent := n.Parent()
	isNested := parent.Kind() == ast.KindLink || parent.Kind() == ast.KindImage
	if isNested || !safeLink(destination.Str(source)) {
		for n.HasChildren() {
			parent.InsertBefore(n, n.FirstChild())
		}
		parent.RemoveChild(n)
		return
	}

	link := ast.NewLink(destination)
	link.SetAttribute("rel", text.NewMultiLineValueFromString("nofollow noreferrer", text.IdentityDecoder))
	for n.HasChildren() {
		link.AppendChild(n.FirstChild())
	}
	parent.ReplaceChild(n, link)
}

// hasNoText reports whether a link or an image has nothing between its brackets. The parser can give it an empty child.
func hasNoText(n ast.Node) bool {
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		t, isText := child.(*ast.Text)
		if !isText || !t.Value.IsEmpty() || t.SoftLineBreak() || t.HardLineBreak() {
			return false
		}
	}
	return true
}

// safeLink reports whether a destination is a web or mail address. It takes the text as written, so it rejects a scheme
// with escapes or character references.
func safeLink(destination string) bool {
	u, err := url.Parse(destination)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http" || u.Scheme == "mailto")
}

// SummaryHTML returns the job's rendered summary.
func (c jobCard) SummaryHTML() template.HTML { return renderSummary(c.Summary) }
