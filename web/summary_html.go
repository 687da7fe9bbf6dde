package web

// This file reduces the HTML of a summary to text, structure and links. Only summaryPolicy decides what is safe.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/microcosm-cc/bluemonday"
	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// keptTags has no tag of an element around a summary, so the summary cannot close one.
var keptTags = strings.Fields(`h4 h5 h6 p br hr pre blockquote details summary ul ol li dl dt dd
	table caption thead tbody tfoot tr th td strong em del ins code sub sup`)

// renamedTags maps other tags to keptTags. The page's own headings come first.
var renamedTags = map[string]string{
	"h1": "h4", "h2": "h5", "h3": "h6", "h4": "h6", "h5": "h6",
	"b": "strong", "i": "em", "s": "del", "kbd": "code", "samp": "code", "tt": "code",
}

// droppedTags are left out, but their contents stay. Any other tag is shown as text, like the parameter in List<String>.
var droppedTags = []string{"center", "div", "font", "picture", "source", "span"}

var summaryPolicy = sync.OnceValue(func() *bluemonday.Policy {
	p := bluemonday.NewPolicy()
	p.AllowElements(keptTags...)
	p.AllowAttrs("open").OnElements("details")
	p.AllowAttrs("start").OnElements("ol")
	p.AllowAttrs("align", "colspan", "rowspan").OnElements("th", "td")

	p.AllowAttrs("href").OnElements("a")
	p.AllowURLSchemes("http", "https", "mailto")
	p.RequireNoFollowOnLinks(true)
	p.RequireNoReferrerOnLinks(true)
	return p
})

// sanitizeHTML returns a fragment whose elements are all closed. It fails if that has more than limit bytes.
func sanitizeHTML(unsafe io.Reader, limit int) (string, error) {
	safe := summaryPolicy().Sanitize(adaptTags(unsafe))

	parent := &html.Node{Type: html.ElementNode, Data: "div", DataAtom: atom.Div}
	nodes, err := html.ParseFragment(strings.NewReader(safe), parent)
	if err != nil {
		return "", err
	}

	out := &limitedText{left: limit}
	for _, n := range nodes {
		if err := html.Render(out, n); err != nil {
			return "", err
		}
	}
	return out.text.String(), nil
}

// limitedText collects text up to a size. The parser repeats an open link in each later paragraph.
type limitedText struct {
	text strings.Builder
	left int
}

func (l *limitedText) Write(p []byte) (int, error) {
	l.left -= len(p)
	if l.left < 0 {
		return 0, errors.New("the HTML is too large")
	}
	return l.text.Write(p)
}

// tagAdapter keeps what summaryPolicy would delete: it renames tags, turns images into links, and escapes unknown tags.
type tagAdapter struct {
	out strings.Builder

	inLink      bool
	address     string // of the open link
	linkStarted int    // the length of out after the link's tag
}

func adaptTags(unsafe io.Reader) string {
	var f tagAdapter
	for tokens := html.NewTokenizer(unsafe); ; {
		kind := tokens.Next()
		raw := string(tokens.Raw()) // Token changes the buffer
		tokens.NextIsNotRawText()

		switch kind {
		case html.ErrorToken: // raw is a tag without an end, if anything
			f.text(raw)
			return f.out.String()
		case html.TextToken:
			f.text(tokens.Token().Data)
		case html.StartTagToken, html.SelfClosingTagToken, html.EndTagToken:
			f.tag(tokens.Token(), raw)
		case html.CommentToken, html.DoctypeToken:
			if !strings.HasPrefix(raw, "<!--") {
				f.text(raw)
			}
		}
	}
}

func (f *tagAdapter) text(text string) { f.out.WriteString(html.EscapeString(text)) }

func (f *tagAdapter) tag(t html.Token, raw string) {
	t.Data = cmp.Or(renamedTags[t.Data], t.Data)

	switch {
	case slices.Contains(keptTags, t.Data):
		f.out.WriteString(t.String())
	case t.Data == "a" && t.Type == html.EndTagToken:
		f.endLink()
	case t.Data == "a":
		f.endLink()
		f.startLink(attributeOf(t, "href"))
	case t.Data == "img":
		f.image(attributeOf(t, "src"), attributeOf(t, "alt"))
	case !slices.Contains(droppedTags, t.Data):
		f.text(raw)
	}
}

// image writes a link in place of an image, or only its description inside another link.
func (f *tagAdapter) image(address, description string) {
	if f.inLink {
		f.text(cmp.Or(description, address))
		return
	}

	f.startLink(address)
	f.text(description)
	f.endLink()
}

func (f *tagAdapter) startLink(address string) {
	fmt.Fprintf(&f.out, `<a href="%s">`, html.EscapeString(address))

	f.inLink = true
	f.address = address
	f.linkStarted = f.out.Len()
}

// endLink ends the open link, if there is one. A link without text shows its address.
func (f *tagAdapter) endLink() {
	if !f.inLink {
		return
	}

	if f.out.Len() == f.linkStarted {
		f.text(f.address)
	}
	f.out.WriteString("</a>")
	f.inLink = false
}

func attributeOf(t html.Token, key string) string {
	if i := slices.IndexFunc(t.Attr, func(a html.Attribute) bool { return a.Key == key }); i >= 0 {
		return t.Attr[i].Val
	}
	return ""
}
