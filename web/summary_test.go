package web

import (
	"regexp"
	"strings"
	"testing"
)

func TestRenderSummary(t *testing.T) {
	const rel = ` rel="nofollow noreferrer"`
	for markdown, want := range map[string]string{
		"# A\n#### B":                              "<h4>A</h4>\n<h6>B</h6>",
		"| a |\n|--:|\n| ~~1~~ |":                  `<td align="right"><del>1</del></td>`,
		"- `<b>`\n```\n<i>\n```":                   "<li><code>&lt;b&gt;</code></li>\n</ul>\n<pre><code>&lt;i&gt;",
		"<script>alert(1)</script>":                "&lt;script&gt;alert(1)&lt;/script&gt;",
		"[a](https://x.example/?a=1&b)":            `<a href="https://x.example/?a=1&amp;b"` + rel + `>a</a>`,
		"![a](https://x.example/a.png)":            `<p><a href="https://x.example/a.png"` + rel + `>a</a></p>`,
		"[![a](https://x.example/a)](http://y.io)": `<p><a href="http://y.io"` + rel + `>a</a></p>`,
		"[*a*](javascript:alert(1)) b":             "<p><em>a</em> b</p>",
		"[a](java&#115;cript:alert(1))":            "<p>a</p>",
		"![](/logout?<b>)":                         "<p>/logout?%3Cb%3E</p>",
		"<javascript:alert(1)>":                    "<p>javascript:alert(1)</p>",
		"[](https://x.example)":                    `>https://x.example</a>`,
		"https://x.example]":                       `>https://x.example</a>]`,
		"https://x.example/a。b":                    `>https://x.example/a</a>。b`,
		"see https://x.example":                    `<a href="https://x.example"` + rel + `>`,
		strings.Repeat("> ", 1000) + "<b>":         "&gt; &lt;b&gt;</pre>",

		"[a][b] [b]\n\n[b]: https://x.example": `<p><a href="https://x.example"` + rel + `>a</a> <a href=`,
		"[a]\n\n[a]: javascript:alert(1)":      "<p>a</p>",

		// The summary of @actions/core writes HTML.
		"<h1>A</h1>\n<table><tr><th colspan=2>b</th></tr></table>": `<h4>A</h4>` + "\n" + `<table><tbody><tr><th colspan="2">b</th>`,
		"<details open><summary>a</summary>\n\n*b*":                "<details open=\"\"><summary>a</summary>\n<p><em>b</em></p>\n</details>",
		"| a |\n|-|\n| b<br>c |":                                   "<td>b<br/>c</td>",
		`<a href="https://x.example" id=job onclick=a>b</a>`:       `<a href="https://x.example"` + rel + `>b</a>`,
		`<a href="java&#115;cript:a">b</a>`:                        "<p>b</p>",
		`<img src="https://x.example/a" alt=b onerror=c>`:          `<a href="https://x.example/a"` + rel + `>b</a>`,
		"a<!-- b --></div></section></td><span class=x>c</span>":   "<p>a&lt;/section&gt;c</p>",
		"List<String> <textarea><b>a":                              "List&lt;String&gt; &lt;textarea&gt;<strong>a</strong>",
		"<pre>\n<a href=\"b":                                       "&lt;a href=&#34;b",

		"<table>" + strings.Repeat("<tr><td>a</td></tr>", 400): "<table><tbody><tr><td>a</td></tr>",

		strings.Repeat("|a", 400) + "\n" + strings.Repeat("|-", 400) + strings.Repeat("\nx", 400): "<pre>|a|a",
	} {
		if got := string(renderSummary(markdown)); !strings.Contains(got, want) {
			t.Errorf("%.80q: got %.200q, want %q", markdown, got, want)
		}
	}
}

func FuzzRenderSummary(f *testing.F) {
	allowed := regexp.MustCompile(`</?(p|h[4-6]|ul|ol|li|pre|code|em|strong|del|a|blockquote|hr|br|table|thead|tbody|tr|th|td|` +
		`tfoot|caption|details|summary|dl|dt|dd|ins|sub|sup)` +
		`( (href="(?i:https?|mailto):[^"<]*"|rel="[a-z ]+"|(align|start|open|colspan|rowspan)="[^"<]*"))*/?>`)
	for _, seed := range []string{
		"# a\n[b](http://c \"d\") ![e](f) <g@h.io> <img src=x>", "|a|\n|:-|\n|b|", "```x\"\ny", "2. a",
		"<table><td align='\"><x' style=a><a href=' javascript:a'>b<svg><style></div>", "<!--><script>--><?a<b?><![CDATA[<i>]]>",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, markdown string) {
		if html := string(renderSummary(markdown)); strings.Contains(allowed.ReplaceAllString(html, ""), "<") {
			t.Fatalf("%q became %q", markdown, html)
		}
	})
}

// The limits are relative to the size of a summary, because a build can have hundreds of small ones.
func TestRenderedSummaryIsBounded(t *testing.T) {
	for _, marker := range []string{"- ", "-\t", "1.\t", "> ", "> - "} {
		html := string(renderSummary(strings.Repeat(marker, 100) + "a"))
		if depth := strings.Count(html, "<li>") + strings.Count(html, "<blockquote>"); depth > maxSummaryDepth {
			t.Errorf("%q: blocks are nested %d levels deep", marker, depth)
		}
	}

	address := "https://x.example/" + strings.Repeat("a", 2000)
	for _, repeated := range []string{
		"[a]: " + address + "\n\n" + strings.Repeat("[a]\n", 500),
		"<p><a href=" + address + ">" + strings.Repeat("<p>a\n", 500),
		strings.Repeat("<sub>\n", 600),
	} {
		if html := string(renderSummary(repeated)); !strings.HasPrefix(html, "<pre>") {
			t.Errorf("%.20q: %d bytes became %d", repeated, len(repeated), len(html))
		}
	}

	header := strings.Repeat("|a", 64) + "\n" + strings.Repeat("|-", 64)
	if padded := header + strings.Repeat("\nx", 128); len(renderSummary(padded)) > 20*len(padded) {
		t.Errorf("%d bytes became %d", len(padded), len(renderSummary(padded)))
	}
	if html := string(renderSummary(header + "\n" + strings.Repeat("\nx", 128))); !strings.Contains(html, "<table>") {
		t.Errorf("a table before a paragraph became %.80q", html)
	}
}
