// Package payload compresses the body of a forge's webhook for fsm.Commit.Payload, from which expressions get
// github.event.
//
// Invariant: a packed payload has at most MaxPacked bytes, and unpacking any bytes takes limited memory.
//
// Start reading at Pack.
package payload

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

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

// CatchUpKey is the member that marks a payload which was made from the forge's API, in place of a missed webhook.
const CatchUpKey = "narwhal_catch_up"

const omittedTexts = "its list of commits and the ends of long texts"

// reductions make a payload smaller. They apply in this order until it fits.
var reductions = []struct {
	omitted string
	apply   func(expr.Value) expr.Value
}{
	{"the file lists of its commits", withoutFileLists},
	{"its list of commits", func(event expr.Value) expr.Value { return Without(event, "commits") }},
	{omittedTexts, withShortStrings},
}

// Pack compresses a JSON object. If the result would be too large, Pack omits parts of it, or all members.
func Pack(body []byte) []byte {
	var compact bytes.Buffer
	if len(body) <= maxText && json.Compact(&compact, body) == nil && compact.Bytes()[0] == '{' {
		if packed, ok := compressText(compact.Bytes(), ""); ok { // most bodies need no parsing
			return packed
		}
	}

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
	return compressText(text, omitted)
}

// writers holds gzip writers, because a new one allocates about a megabyte.
var writers = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func compressText(text []byte, omitted string) (packed []byte, ok bool) {
	w, _ := writers.Get().(*gzip.Writer)
	defer writers.Put(w)

	var out bytes.Buffer
	w.Reset(&out)
	w.Comment = omitted
	_, err := w.Write(text)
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

// With returns a packed payload, which may be empty, with one more member. If that does not fit, it returns packed.
func With(packed []byte, key string, member expr.Value) []byte {
	event, omitted, _ := Unpack(packed) // an invalid payload has no members
	if next, ok := compress(event.With(key, member), omitted); ok {
		return next
	}
	return packed
}

// Shortened returns the paths of the texts in an event that may have lost their end. omitted is a result of Unpack.
func Shortened(event expr.Value, omitted string) (paths []string) {
	if omitted != omittedTexts {
		return nil
	}

	for key, member := range event.Fields() {
		if member.Kind() == expr.String && len(member.String()) > maxString-utf8.UTFMax {
			paths = append(paths, key)
		}
		for _, path := range Shortened(member, omitted) {
			paths = append(paths, key+"."+path)
		}
	}
	return paths
}

func withoutFileLists(event expr.Value) expr.Value {
	strip := func(commit expr.Value) expr.Value { return Without(commit, "added", "removed", "modified") }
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

// Without returns an object without some of its members.
func Without(object expr.Value, keys ...string) expr.Value {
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
