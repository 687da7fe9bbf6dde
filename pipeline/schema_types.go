package pipeline

// shape is the type of a key's value. The JSON Schema is generated from shapes; the reader applies further checks.
type shape struct {
	kind         shapeKind
	min, max     int      // range of a number
	choices      []string // values of a choice
	elem         *shape   // element of a list or map
	section      *section // keys of an object
	alternatives []*shape // for isEither
	names        keyNames // valid keys of a map
	nullable     bool     // the value may be omitted
	nonEmpty     bool     // a list or map needs at least one element
}

type shapeKind int

const (
	isText shapeKind = iota
	isNumber
	isBool
	isChoice
	isList
	isMap
	isObject
	isEither
	isOutputRef // a string that is one reference to an output
	isAny
	isCommands // a string, or a list of strings and of such lists
)

// Shapes that schema_keys.go uses for several keys.
var (
	text    = &shape{kind: isText}
	boolean = &shape{kind: isBool}
	texts   = &shape{kind: isList, elem: text}
	// textOrTexts is a string or a non-empty list of strings.
	textOrTexts = either(text, &shape{kind: isList, elem: text, nonEmpty: true})
	envMap      = &shape{kind: isMap, elem: envValue, names: variableNames, nullable: true}
	envValue    = either(&shape{kind: isText, nullable: true}, object(fromSecretSection))
	settingsMap = &shape{kind: isMap, elem: &shape{kind: isAny}, names: settingNames, nullable: true}
)

func number(lowest, highest int) *shape { return &shape{kind: isNumber, min: lowest, max: highest} }

func choice(choices ...string) *shape { return &shape{kind: isChoice, choices: choices} }

func either(shapes ...*shape) *shape { return &shape{kind: isEither, alternatives: shapes} }

func listOf(s *shape) *shape { return &shape{kind: isList, elem: s} }

func object(s *section) *shape { return &shape{kind: isObject, section: s} }

// keyNames describes the valid keys of a map. first and rest are the character sets, in inSet's notation, for a
// key's first and remaining characters. pattern is the equivalent regular expression, except that it excludes keys
// that start with "x-". It avoids lookahead, which some schema validators lack.
type keyNames struct{ first, rest, pattern string }

var (
	anyNames      = keyNames{pattern: "^([^x]|x$|x[^-]|$)"}
	variableNames = keyNames{"a_", "a0_", "^[A-Za-z_][A-Za-z0-9_]*$"}
	inputNames    = keyNames{"a_", "a0_-", "^([A-Za-wyz_]|x([A-Za-z0-9_]|$))[A-Za-z0-9_-]*$"}
	matrixNames   = keyNames{"a_", "a0_.-", "^([A-Za-wyz_]|x([A-Za-z0-9_.]|$))[A-Za-z0-9_.-]*$"}
	jobNames      = keyNames{"a0", "a0_.-", "^([A-Za-wyz0-9]|x([A-Za-z0-9_.]|$))[A-Za-z0-9_.-]*$"}
	jobKeys       = keyNames{pattern: jobNames.pattern + `|^\.[A-Za-z0-9][A-Za-z0-9_.-]*$|^([^x]|x[^-]).*\$\{inputs\.|^x?\$\{inputs\.`}
	labelNames    = keyNames{"a0", "a0_./-", "^([A-Za-wyz0-9]|x([A-Za-z0-9_./]|$))[A-Za-z0-9_./-]*$"}
)

func (k keyNames) valid(s string, limit int) bool { return matches(s, k.first, k.rest, limit) }

// field is a key and the shape of its value.
type field struct {
	key   string
	shape *shape
	doc   string // description shown in editors
}

// section is a map with a fixed set of keys, such as a job or a step.
type section struct {
	id         string // name in the JSON Schema
	where      string // for messages, such as "in a job"
	fields     []field
	required   []string   // keys that must be present
	exactlyOne [][]string // groups of keys of which exactly one must be present
	unless     string     // a key whose presence lifts exactlyOne
	rest       *shape     // shape of all other keys; nil if none are allowed
}

func (s *section) keys() []string {
	all := make([]string, len(s.fields))
	for i, f := range s.fields {
		all[i] = f.key
	}
	return all
}

func (s *section) has(key string) bool {
	for _, f := range s.fields {
		if f.key == key {
			return true
		}
	}
	return false
}
