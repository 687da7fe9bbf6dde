package cli

import (
	"io"
	"testing"
)

func TestWebhookURL(t *testing.T) {
	for _, c := range []struct {
		format string
		args   []string
		want   string // empty if the usage is wrong
	}{
		{"slack", nil, "https://example.com/stdin"},
		{"teams", []string{"https://example.com/arg"}, "https://example.com/arg"},
		{jsonFormat, []string{"https://example.com/arg"}, "https://example.com/arg"},
		{jsonFormat, nil, ""},
		{"matrix", nil, ""},
		{"irc", []string{"https://example.com/arg"}, ""},
	} {
		f := webhookFlags{format: c.format}
		h, err := f.request(withStdin("\ufeffhttps://example.com/stdin\r\n", io.Discard), c.args)
		if h.URL != c.want || (err != nil) != (c.want == "") || (h.Format == "") != (c.format == jsonFormat) {
			t.Errorf("%s %q: got %+v, %v; want the URL %q", c.format, c.args, h, err, c.want)
		}
	}
}
