package web

// This file renders the Markdown that jobs write to $NARWHAL_SUMMARY. Any job can write it, also one of a fork.

import (
	"bytes"
	"html/template"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/renderer/html"
	"github.com/yuin/goldmark/v2/text"
	"github.com/yuin/goldmark/v2/util"
)

// summaryParser reads CommonMark with a limit on nesting, and the tables, deletions and bare links of GitHub.
var summaryParser = sync.OnceValue(func() parser.Parser {
	return parser.New(
		parser.WithDefaultParsers(false),
		parser.WithBlockParsers(inOrder[parser.BlockParser](
			parser.NewSetextHeadingParser(), parser.NewThematicBreakParser(), depthLimited{parser.NewListParser()},
			parser.NewListItemParser(), parser.NewCodeBlockParser(), parser.NewATXHeadingParser(),
			parser.NewFencedCodeBlockParser(), depthLimited{parser.NewBlockquoteParser()},
			parser.NewHTMLBlockParser(), parser.NewParagraphParser())...),
		parser.WithParagraphTransformers(inOrder(parser.LinkReferenceParagraphTransformer)...),
		parser.WithInlineParsers(inOrder(
			parser.NewCodeSpanParser(), parser.NewLinkParser(), parser.NewAutoLinkParser(), parser.NewRawHTMLParser(),
			parser.NewEmphasisParser())...),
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

// summaryRenderer aligns tables by an attribute, because the Content-Security-Policy forbids inline styles. Its
// output has the HTML of the summary, and must pass sanitizeHTML.
var summaryRenderer = sync.OnceValue(func() html.Renderer {
	table := extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	return html.New(html.WithUnsafe(), html.WithExtensions(table, extension.NewStrikethroughHTMLRenderer()))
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

// maxSummaryGrowth limits the size of the HTML, relative to that of its summary.
const maxSummaryGrowth = 64

// renderSummary converts a summary to HTML. The result loads nothing, and links only to web and mail addresses.
func renderSummary(markdown string) template.HTML {
	if page, ok := markdownToHTML(markdown); ok {
		return template.HTML(page) //nolint:gosec // see sanitizeHTML
	}
	return template.HTML("<pre>" + template.HTMLEscapeString(markdown) + "</pre>") //nolint:gosec // escaped
}

// markdownToHTML returns sanitized HTML. ok is false if that would take too much time or memory.
func markdownToHTML(markdown string) (page string, ok bool) {
	if tooComplex(markdown) {
		return "", false
	}

	source := []byte(markdown)
	limit := maxSummaryGrowth * len(source)
	doc := summaryParser().Parse(source)

	var unsafe bytes.Buffer
	if !linksFit(doc, source, limit) || summaryRenderer().Render(&unsafe, source, doc) != nil {
		return "", false
	}

	page, err := sanitizeHTML(&unsafe, limit)
	return page, err == nil
}

// tooComplex reports whether rendering could take far more time or memory than the size of the text suggests. The parser
// pads each row of a table to the width of its header, and is quadratic in the markup of a line, and in comments without an end.
func tooComplex(markdown string) bool {
	const maxLineMarkup, maxComments = 500, 100
	if strings.Count(markdown, "<!")+strings.Count(markdown, "<?") > maxComments {
		return true
	}

	width, padding := 0, 0 // in cells
	for line := range strings.Lines(markdown) {
		if startsHTMLBlock(line) { // @actions/core writes a whole table on one line
			continue
		}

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

// startsHTMLBlock reports whether a line starts with one of the common tags after which the parser reads no Markdown.
func startsHTMLBlock(line string) bool {
	tag, _, _ := strings.Cut(line, ">")
	return slices.Contains([]string{"<table", "<ul", "<ol", "<details"}, tag) && len(tag) < len(line)
}

// linksFit reports whether the addresses and titles of all links have at most limit bytes. Many links can refer to one
// long definition.
func linksFit(doc ast.Node, source []byte, limit int) bool {
	_ = ast.Walk(doc, func(n ast.Node, _ bool) (ast.WalkStatus, error) { // the function returns no error
		switch link := n.(type) {
		case *ast.Link:
			limit -= len(link.Destination.Str(source)) + len(link.Title.Str(source))
		case *ast.Image:
			limit -= len(link.Destination.Str(source)) + len(link.Title.Str(source))
		}

		if limit < 0 {
			return ast.WalkStop, nil
		}
		return ast.WalkContinue, nil
	})
	return limit >= 0
}

// SummaryHTML returns the job's rendered summary.
func (c jobCard) SummaryHTML() template.HTML { return renderSummary(c.Summary) }
