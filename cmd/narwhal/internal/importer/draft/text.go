package draft

import "strings"

// Text is a value of the output: literal text with references. Build it from constants, Lit and Ref, joined with +.
// The writer escapes the literal parts, so text from the input never becomes a reference.
type Text string

// refMark encloses the name of a reference in a Text.
const refMark = "\x00"

// Lit returns s as literal text.
func Lit(s string) Text { return Text(strings.ReplaceAll(s, refMark, "\uFFFD")) }

// Lits applies Lit to each string.
func Lits(all []string) []Text {
	var texts []Text
	for _, s := range all {
		texts = append(texts, Lit(s))
	}
	return texts
}

// Ref returns the reference ${name}, for a name such as NARWHAL_COMMIT, matrix.go or checksum:go.sum.
func Ref(name string) Text { return refMark + Lit(name) + refMark }

// Expression returns ${{ source }}. It counts as a reference.
func Expression(source string) Text { return Ref("{ " + source + " }") }

// Literal returns the text, and true if it has no references.
func (t Text) Literal() (string, bool) { return t.String(), !strings.Contains(string(t), refMark) }

// Refs returns the names of the references, in order.
func (t Text) Refs() []string {
	var names []string
	for i, part := range strings.Split(string(t), refMark) {
		if i%2 == 1 {
			names = append(names, part)
		}
	}
	return names
}

// Name returns the name of the reference, and true if t is exactly one reference.
func (t Text) Name() (string, bool) {
	refs := t.Refs()
	if len(refs) != 1 || t != Ref(refs[0]) {
		return "", false
	}
	return refs[0], true
}

// Map returns t with each literal part and each reference replaced.
func (t Text) Map(literal, ref func(string) Text) Text {
	var b strings.Builder
	for i, part := range strings.Split(string(t), refMark) {
		if i%2 == 1 {
			b.WriteString(string(ref(part)))
		} else {
			b.WriteString(string(literal(part)))
		}
	}
	return Text(b.String())
}

// DoubleQuoted returns t as one word of a shell, in which only the references are expanded.
func (t Text) DoubleQuoted() Text {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
	return `"` + t.Map(func(s string) Text { return Lit(escape.Replace(s)) }, Ref) + `"`
}

// String returns the text for a message, with each reference as ${name} and without escapes.
func (t Text) String() string { return t.format(func(s string) string { return s }) }

// value returns the text in the syntax of any key other than a command.
func (t Text) value() string {
	return t.format(func(s string) string { return strings.ReplaceAll(s, "${", "$${") })
}

// command returns the text in the syntax of a command, where narwhal leaves most uses of ${ to the shell.
func (t Text) command() string {
	return t.format(strings.NewReplacer("$${", "$$${", "${{", "$${{",
		"${matrix.", "$${matrix.", "${inputs.", "$${inputs.", "${needs.", "$${needs.").Replace)
}

func (t Text) format(escape func(string) string) string {
	var b strings.Builder
	for i, part := range strings.Split(string(t), refMark) {
		if i%2 == 1 {
			b.WriteString("${" + part + "}")
		} else {
			b.WriteString(escape(part))
		}
	}
	return b.String()
}

// representable reports whether narwhal has a syntax for t. It has none for a literal $ before a reference, because
// $${ is the escape, or for a } in the name of a reference.
func (t Text) representable() bool {
	parts := strings.Split(string(t), refMark)
	for i := 1; i < len(parts); i += 2 {
		if strings.HasSuffix(parts[i-1], "$") || strings.Contains(parts[i], "}") && !strings.HasPrefix(parts[i], "{ ") {
			return false
		}
	}
	return true
}

// ShellQuote returns s as one word of a POSIX shell, in which nothing is expanded.
func ShellQuote(s string) string {
	special := func(c rune) bool { return !isAlnum(c) && !strings.ContainsRune("_-./:@%+,", c) }
	if s != "" && !strings.ContainsFunc(s, special) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// IsVariableName reports whether s is a valid name of an environment variable or a secret.
func IsVariableName(s string) bool {
	return s != "" && (s[0] < '0' || s[0] > '9') &&
		!strings.ContainsFunc(s, func(c rune) bool { return !isAlnum(c) && c != '_' })
}

// SecretName returns the name in narwhal of another system's secret: in upper case, with _ for other characters.
func SecretName(s string) string {
	name := strings.Map(func(c rune) rune {
		if isAlnum(c) {
			return c
		}
		return '_'
	}, strings.ToUpper(s))
	if !IsVariableName(name) {
		name = "_" + name
	}
	return name
}

func isAlnum(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}
