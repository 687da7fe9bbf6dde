package web

// This file reduces the HTML of a summary to text, structure and links. It copies no tag or attribute: it writes those
// that it knows again, and escapes everything else.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// keptTags maps the tags of a summary to those of the page, whose own headings come first. No element around a summary
// has one of them, so the summary cannot close it. None changes how a browser reads the text inside it.
var keptTags = map[string]string{
	"h1": "h4", "h2": "h5", "h3": "h6", "h4": "h6", "h5": "h6", "h6": "h6",
	"p": "p", "br": "br", "hr": "hr", "pre": "pre", "blockquote": "blockquote", "details": "details", "summary": "summary",
	"ul": "ul", "ol": "ol", "li": "li", "dl": "dl", "dt": "dt", "dd": "dd",
	"table": "table", "caption": "caption", "thead": "thead", "tbody": "tbody", "tfoot": "tfoot", "tr": "tr", "th": "th", "td": "td",
	"b": "strong", "strong": "strong", "i": "em", "em": "em", "s": "del", "del": "del", "ins": "ins",
	"code": "code", "kbd": "code", "samp": "code", "tt": "code", "sub": "sub", "sup": "sup",
}

// keptAttributes lists the attributes that a tag keeps. They affect only its layout.
var keptAttributes = map[string][]string{
	"details": {"open"}, "ol": {"start"}, "th": {"align", "colspan", "rowspan"}, "td": {"align", "colspan", "rowspan"},
}

// droppedTags are left out, but their contents stay. Any other tag is shown as text, like the parameter in List<String>.
var droppedTags = []string{"center", "div", "font", "picture", "source", "span"}

// sanitizeHTML returns a fragment whose elements are all closed. It fails if that has more than limit bytes.
func sanitizeHTML(unsafe io.Reader, limit int) (string, error) {
	parent := &html.Node{Type: html.ElementNode, Data: "div", DataAtom: atom.Div}
	nodes, err := html.ParseFragment(strings.NewReader(filterTags(unsafe)), parent)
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

// tagFilter writes the tokens of a summary in their safe form.
type tagFilter struct {
	out strings.Builder

	inLink      bool
	address     string // of the open link
	linkStarted int    // the length of out after the link's tag
}

func filterTags(unsafe io.Reader) string {
	var f tagFilter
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

func (f *tagFilter) text(text string) { f.out.WriteString(html.EscapeString(text)) }

func (f *tagFilter) tag(t html.Token, raw string) {
	switch name, isKept := keptTags[t.Data]; {
	case isKept:
		t.Data = name
		t.Attr = slices.DeleteFunc(t.Attr, func(a html.Attribute) bool { return !slices.Contains(keptAttributes[name], a.Key) })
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
func (f *tagFilter) image(address, description string) {
	if f.inLink {
		f.text(cmp.Or(description, address))
		return
	}

	f.startLink(address)
	f.text(description)
	f.endLink()
}

// startLink starts a link. If its address is not safe, only its text remains.
func (f *tagFilter) startLink(address string) {
	if safeLink(address) {
		fmt.Fprintf(&f.out, `<a href="%s" rel="nofollow noreferrer">`, html.EscapeString(address))
	}

	f.inLink = true
	f.address = address
	f.linkStarted = f.out.Len()
}

// endLink ends the open link, if there is one. A link without text shows its address.
func (f *tagFilter) endLink() {
	if !f.inLink {
		return
	}

	if f.out.Len() == f.linkStarted {
		f.text(f.address)
	}
	f.out.WriteString("</a>") // the parser ignores it if the link has no tag
	f.inLink = false
}

func attributeOf(t html.Token, key string) string {
	if i := slices.IndexFunc(t.Attr, func(a html.Attribute) bool { return a.Key == key }); i >= 0 {
		return t.Attr[i].Val
	}
	return ""
}

// safeLink reports whether an address is for the web or for mail.
func safeLink(address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http" || u.Scheme == "mailto")
}
