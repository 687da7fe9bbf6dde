package payload

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
)

// noise returns a JSON string of about n bytes whose start compresses badly.
func noise(n int) string {
	var text strings.Builder
	for text.Len() < min(n, 4*MaxPacked) {
		text.WriteString(rand.Text())
	}
	return `"` + text.String() + strings.Repeat(" ", max(0, n-text.Len())) + `"`
}

func TestPackOmitsTheLeastUsefulPartsFirst(t *testing.T) {
	const small, large = 10, 4 * MaxPacked
	for _, tt := range []struct {
		file, commit, text int
		want               string // the parts that remain whole
	}{
		{small, small, small, "file commit text ref"},
		{large, small, small, "commit text ref"},
		{small, large, small, "text ref"},
		{small, small, large, "ref"},
		{maxBody, small, small, ""},
	} {
		text := noise(tt.text)
		packed := Pack(fmt.Appendf(nil, `{"ref": "main", "commits": [{"added": [%s], "id": %s}], "head_commit": {"message": %s}}`,
			noise(tt.file), noise(tt.commit), text))
		event, omitted, err := Unpack(packed)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, commit := range event.Get("commits").Items() {
			if commit.Get("added").Len() > 0 {
				got = append(got, "file")
			}
			got = append(got, "commit")
		}
		if `"`+event.Get("head_commit", "message").String()+`"` == text {
			got = append(got, "text")
		}
		if event.Get("ref").String() == "main" {
			got = append(got, "ref")
		}
		if strings.Join(got, " ") != tt.want || (omitted == "") != strings.HasPrefix(tt.want, "file") {
			t.Errorf("%+v: got %v, without %q", tt, got, omitted)
		}
	}
}

func TestTextThatCompressesWellIsLimitedToo(t *testing.T) {
	event, omitted, err := Unpack(Pack([]byte(`{"body": "` + strings.Repeat("é", maxText) + `"}`)))
	if body := event.Get("body").String(); err != nil || omitted == "" || body != strings.Repeat("é", maxString/2) {
		t.Errorf("got %d bytes without %q, error %v", len(body), omitted, err)
	}
}

func TestUnpackRejectsBadData(t *testing.T) {
	compressed := func(text string) []byte {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		if _, err := w.Write([]byte(text)); err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	for name, data := range map[string][]byte{
		"plain": []byte("{}"), "truncated": compressed("{}")[:14], "list": compressed("[]"), "not JSON": compressed("{"),
		"expands too far": compressed("{}" + strings.Repeat(" ", maxText)),
		"too large":       compressed(`{"a": ` + noise(2*MaxPacked) + `}`),
	} {
		if event, _, err := Unpack(data); err == nil || !event.IsNull() {
			t.Errorf("%s: got %s, error %v", name, event.Indented(), err)
		}
	}
}

// Every webhook is packed, so this time is part of each push.
func BenchmarkPack(b *testing.B) {
	body := []byte(`{"commits": [` + strings.Repeat(`{"message": `+noise(1500)+`}, `, 5) + `{}]}`)
	b.ReportAllocs()
	for b.Loop() {
		Pack(body)
	}
}
