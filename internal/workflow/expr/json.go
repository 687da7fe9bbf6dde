package expr

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
)

// maxJSONDepth limits the nesting of a JSON text.
const maxJSONDepth = 100

// ParseJSON parses one JSON value.
func ParseJSON(data []byte) (Value, error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	v, err := decode(d, 0)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return Value{}, errors.New("unexpected end of JSON input") // as the decoder says inside a list or an object
	}
	if err != nil {
		return Value{}, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return Value{}, errors.New("unexpected text after the value")
	}
	return v, nil
}

func decode(d *json.Decoder, depth int) (Value, error) {
	token, err := d.Token()
	switch t := token.(type) {
	case bool:
		return Boolean(t), nil
	case json.Number:
		return Num(parseNumber(t.String())), nil
	case string:
		return Str(t), nil
	case json.Delim:
		if depth == maxJSONDepth {
			return Value{}, fmt.Errorf("more than %d levels of nesting", maxJSONDepth)
		}
		return decodeMembers(d, t == '{', depth+1)
	}
	return Value{}, err
}

func decodeMembers(d *json.Decoder, object bool, depth int) (Value, error) {
	var items []Value
	for d.More() {
		item, err := decode(d, depth)
		if err != nil {
			return Value{}, err
		}
		items = append(items, item)
	}
	if _, err := d.Token(); err != nil || !object { // the closing bracket
		return List(items...), err
	}
	fields := make([]Field, len(items)/2) // the decoder has checked that keys and values alternate
	for i := range fields {
		fields[i] = Field{items[2*i].text, items[2*i+1]}
	}
	v := Map(fields...)
	if v.Len() < len(fields) { // keys that differ only in case, such as http_proxy and HTTP_PROXY
		v = ExactMap(fields...)
	}
	return v, nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *Value) UnmarshalJSON(data []byte) (err error) {
	*v, err = ParseJSON(data)
	return err
}

// MarshalJSON implements json.Marshaler. JSON has no NaN, so it becomes null.
func (v Value) MarshalJSON() ([]byte, error) {
	e := encoder{limit: math.MaxInt}
	e.value(v, 0)
	return e.Bytes(), nil
}

// Indented returns v as toJSON does.
func (v Value) Indented() string { return v.indented(math.MaxInt) }

// indented is like Indented, but omits members once the text is longer than limit.
func (v Value) indented(limit int) string {
	e := encoder{indent: true, limit: limit}
	e.value(v, 0)
	return e.String()
}

type encoder struct {
	bytes.Buffer
	indent bool
	limit  int
}

func (e *encoder) value(v Value, depth int) {
	switch {
	case v.kind == String:
		e.quote(v.text)
	case v.kind == Array:
		e.members(v.group, "[]", depth)
	case v.kind == Object:
		e.members(v.group, "{}", depth)
	case v.kind == Null, math.IsNaN(v.number) && !e.indent:
		e.WriteString("null")
	case v.kind == Bool, e.indent:
		e.WriteString(v.String())
	case math.IsInf(v.number, 0):
		e.WriteString(strings.Replace(v.String(), "Infinity", "1e999", 1))
	default:
		e.WriteString(strconv.FormatFloat(v.number, 'f', -1, 64))
	}
}

func (e *encoder) members(g *group, brackets string, depth int) {
	e.WriteByte(brackets[0])
	for i := 0; i < len(g.items) && e.Len() <= e.limit; i++ {
		if i > 0 {
			e.WriteByte(',')
		}
		e.newLine(depth + 1)
		if brackets == "{}" {
			e.quote(g.keys[i])
			e.WriteByte(':')
			if e.indent {
				e.WriteByte(' ')
			}
		}
		e.value(g.items[i], depth+1)
	}
	if len(g.items) > 0 {
		e.newLine(depth)
	}
	e.WriteByte(brackets[1])
}

func (e *encoder) newLine(depth int) {
	if e.indent {
		e.WriteString("\n" + strings.Repeat("  ", depth))
	}
}

func (e *encoder) quote(text string) {
	enc := json.NewEncoder(&e.Buffer)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(text) // encoding a string to a buffer cannot fail
	e.Truncate(e.Len() - len("\n"))
}
