// Package payload compresses the body of a forge's webhook for fsm.Commit.Payload, from which workflows get
// github.event.
//
// Invariant: a packed payload has at most MaxPacked bytes, and unpacking any bytes takes limited memory.
//
// Start reading at Pack.
package payload

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

const (
	// MaxPacked limits a packed payload. In base64 it fits a queue message, for which all releases allow 64 KiB.
	MaxPacked = 32 << 10
	maxText   = 1 << 20 // bytes of JSON
	// maxBody is the size of the largest body that is parsed. Parsing takes several times as much memory.
	maxBody   = 8 << 20
	maxString = 1 << 10 // bytes that remain of a long text
)

// reductions make a payload smaller. They apply in this order until it fits.
var reductions = []struct {
	omitted string
	apply   func(expr.Value) expr.Value
}{
	{"the file lists of its commits", withoutFileLists},
	{"its list of commits", func(event expr.Value) expr.Value { return without(event, "commits") }},
	{"its list of commits and the ends of long texts", withShortStrings},
}

// Pack compresses a JSON object. If the result would be too large, Pack omits parts of it, or all members.
func Pack(body []byte) []byte {
	event, err := expr.Value{}, errors.ErrUnsupported
	if len(body) <= maxBody {
		event, err = expr.ParseJSON(body)
	}
	omitted := ""
	for i := 0; err == nil && event.Kind() == expr.Object; i++ {
		if packed, ok := compress(event, omitted); ok {
			return packed
		}
		if i == len(reductions) {
			break
		}
		event, omitted = reductions[i].apply(event), reductions[i].omitted
	}
	packed, _ := compress(expr.Map(), "everything except the facts of the commit")
	return packed
}

// compress stores omitted as the comment of the gzip header. ok is false if a limit is exceeded.
func compress(event expr.Value, omitted string) (packed []byte, ok bool) {
	text, err := event.MarshalJSON()
	if err != nil || len(text) > maxText {
		return nil, false
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Comment = omitted
	_, err = w.Write(text)
	ok = errors.Join(err, w.Close()) == nil && out.Len() <= MaxPacked
	return bytes.Clone(out.Bytes()), ok
}

// Unpack returns the object in a result of Pack, and a description of the parts that Pack omitted, if any.
func Unpack(packed []byte) (event expr.Value, omitted string, err error) {
	if len(packed) > MaxPacked {
		return event, "", fmt.Errorf("it has more than %d bytes", MaxPacked)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return event, "", err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxText+1))
	if err != nil {
		return event, "", err
	}
	if len(text) > maxText {
		return event, "", fmt.Errorf("it expands to more than %d bytes", maxText)
	}
	if event, err = expr.ParseJSON(text); err == nil && event.Kind() != expr.Object {
		return expr.Value{}, "", errors.New("it is not a JSON object")
	}
	return event, r.Comment, err
}

func withoutFileLists(event expr.Value) expr.Value {
	strip := func(commit expr.Value) expr.Value { return without(commit, "added", "removed", "modified") }
	if commits := event.Get("commits"); commits.Kind() == expr.Array {
		event = event.With("commits", mapItems(commits, strip))
	}
	if head := event.Get("head_commit"); head.Kind() == expr.Object {
		event = event.With("head_commit", strip(head))
	}
	return event
}

func withShortStrings(v expr.Value) expr.Value {
	switch {
	case v.Kind() == expr.Array:
		return mapItems(v, withShortStrings)
	case v.Kind() == expr.Object:
		var fields []expr.Field
		for key, member := range v.Fields() {
			fields = append(fields, expr.Field{Key: key, Value: withShortStrings(member)})
		}
		return expr.Map(fields...)
	case v.Kind() == expr.String && len(v.String()) > maxString:
		return expr.Str(strings.ToValidUTF8(v.String()[:maxString], ""))
	}
	return v
}

func without(object expr.Value, keys ...string) expr.Value {
	var fields []expr.Field
	for key, member := range object.Fields() {
		if !slices.Contains(keys, key) {
			fields = append(fields, expr.Field{Key: key, Value: member})
		}
	}
	return expr.Map(fields...)
}

func mapItems(list expr.Value, change func(expr.Value) expr.Value) expr.Value {
	items := make([]expr.Value, list.Len())
	for i, item := range list.Items() {
		items[i] = change(item)
	}
	return expr.List(items...)
}
