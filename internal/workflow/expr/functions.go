package expr

import (
	"slices"
	"strconv"
	"strings"
)

type function struct {
	usage            string
	minArgs, maxArgs int
	status           bool
	call             func(ev *evaluator, args []Value) (Value, error) // nil for case(), which is lazy
}

const maxArgs = 255

// functions holds all functions, by their name in lower case.
var functions = map[string]function{
	"always":     statusFunction("always()", func(Status) bool { return true }),
	"cancelled":  statusFunction("cancelled()", func(s Status) bool { return s.Cancelled }),
	"failure":    statusFunction("failure()", func(s Status) bool { return s.Failure }),
	"success":    statusFunction("success()", func(s Status) bool { return s.Success }),
	"case":       {usage: "case(condition, value, …, default)", minArgs: 3, maxArgs: maxArgs},
	"contains":   {usage: "contains(search, item)", minArgs: 2, maxArgs: 2, call: contains},
	"endswith":   {usage: "endsWith(text, end)", minArgs: 2, maxArgs: 2, call: textTest(strings.HasSuffix)},
	"startswith": {usage: "startsWith(text, start)", minArgs: 2, maxArgs: 2, call: textTest(strings.HasPrefix)},
	"format":     {usage: "format(text, value, …)", minArgs: 1, maxArgs: maxArgs, call: format},
	"fromjson":   {usage: "fromJSON(text)", minArgs: 1, maxArgs: 1, call: fromJSON},
	"hashfiles":  {usage: "hashFiles(pattern, …)", minArgs: 1, maxArgs: maxArgs, call: hashFiles},
	"join":       {usage: "join(list) or join(list, separator)", minArgs: 1, maxArgs: 2, call: join},
	"tojson":     {usage: "toJSON(value)", minArgs: 1, maxArgs: 1, call: toJSON},
}

func statusFunction(usage string, result func(Status) bool) function {
	return function{usage: usage, status: true, call: func(ev *evaluator, _ []Value) (Value, error) {
		return Boolean(result(ev.Status)), nil
	}}
}

func textTest(test func(text, part string) bool) func(*evaluator, []Value) (Value, error) {
	return func(_ *evaluator, args []Value) (Value, error) {
		scalars := args[0].isScalar() && args[1].isScalar()
		return Boolean(scalars && test(fold(args[0].String()), fold(args[1].String()))), nil
	}
}

func contains(ev *evaluator, args []Value) (Value, error) {
	if args[0].kind == Array {
		return Boolean(slices.ContainsFunc(args[0].Items(), args[1].Equal)), nil
	}
	return textTest(strings.Contains)(ev, args)
}

func format(ev *evaluator, args []Value) (Value, error) {
	var parts []string
	for rest := args[0].String(); rest != ""; {
		n := strings.IndexAny(rest, "{}")
		switch {
		case n < 0:
			parts, rest = append(parts, rest), ""
		case n > 0:
			parts, rest = append(parts, rest[:n]), rest[n:]
		case strings.HasPrefix(rest, "{{"), strings.HasPrefix(rest, "}}"):
			parts, rest = append(parts, rest[:1]), rest[2:]
		default:
			digits, after, closed := strings.Cut(rest[1:], "}")
			i, err := strconv.ParseUint(strings.TrimSuffix(digits, ":"), 10, 8)
			if rest[0] == '}' || !closed || err != nil {
				return Value{}, evalErrorf("format() has an invalid placeholder; use {0}, {1} and so on, and {{ or }} for a brace")
			}
			if int(i) >= len(args)-1 {
				return Value{}, evalErrorf("format() has no value for {%d}", i)
			}
			parts, rest = append(parts, args[i+1].String()), after
		}
	}
	return concat(parts, "", ev.chargeBuilt)
}

// concat joins strings, unless charge rejects their size.
func concat(parts []string, separator string, charge func(int) error) (Value, error) {
	for _, part := range parts {
		if err := charge(len(part) + len(separator)); err != nil {
			return Value{}, err
		}
	}
	return Str(strings.Join(parts, separator)), nil
}

func join(ev *evaluator, args []Value) (Value, error) {
	switch {
	case args[0].isScalar():
		return Str(args[0].String()), nil
	case args[0].kind == Object:
		return Str(""), nil
	}
	separator := ","
	if len(args) > 1 && args[1].isScalar() {
		separator = args[1].String()
	}
	return concat(texts(args[0].Items()), separator, ev.chargeBuilt)
}

func texts(values []Value) []string {
	list := make([]string, len(values))
	for i, v := range values {
		list[i] = v.String()
	}
	return list
}

func fromJSON(ev *evaluator, args []Value) (Value, error) {
	text := args[0].String()
	if err := ev.charge(len(text)); err != nil {
		return Value{}, err
	}
	if strings.TrimSpace(text) == "" {
		return Value{}, evalErrorf("fromJSON() got an empty text; check that the output or variable is set")
	}
	v, err := ParseJSON([]byte(text))
	if err != nil { // the message omits the text, which may be a secret
		return Value{}, evalErrorf("fromJSON() got invalid JSON: %v", err)
	}
	return v, nil
}

func toJSON(ev *evaluator, args []Value) (Value, error) {
	if err := ev.unknown.checkAll(args[0]); err != nil {
		return Value{}, err
	}

	text := args[0].indented(maxBuilt)
	return Str(text), ev.chargeBuilt(len(text))
}

func hashFiles(ev *evaluator, args []Value) (Value, error) {
	if ev.HashFiles == nil {
		return Value{}, evalErrorf("hashFiles() is available only in a step")
	}
	digest, err := ev.HashFiles(texts(args))
	if err != nil {
		return Value{}, evalErrorf("hashFiles(): %v", err)
	}
	return Str(digest), nil
}
