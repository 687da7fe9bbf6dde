package github

// A matrix of narwhal.yml has only short scalars. This file expands the input's matrix, and writes a column for each
// value that the job reads.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/plan"
)

// Limits of a matrix in narwhal.
const (
	maxColumns = 15 // leaves room for the column that distinguishes equal combinations
	maxValue   = 100
)

// column is a key of the converted matrix, with one value for each combination.
type column struct {
	name   string
	values []string
	typed  bool // true and false are booleans
}

func fitsLine(text string) bool {
	return len(text) <= maxValue && !strings.Contains(text, "${") && !strings.ContainsAny(text, "\n\r\t") &&
		text == strings.TrimSpace(text)
}

func readsRow(ref expr.Reference) bool { return ref[0] == "matrix" || ref[0] == "strategy" }

// readStrategy sets the combinations of the job. Without a matrix, or with one that another job computes, there is one.
func (j *job) readStrategy() {
	j.at = j.keyPos("strategy")
	strategy := j.resolveAll(j.in.Strategy)
	if matrix := strategy.Get("matrix"); expr.ReferencesIn(matrix) != nil {
		j.out.Matrix, j.dynamic = j.computedMatrix(matrix), true
		strategy = strategy.With("matrix", expr.Map().With("unknown", expr.List(expr.Value{})))
	}
	if expr.ReferencesIn(strategy) != nil {
		j.problem(`"fail-fast" or "max-parallel" depends on the build`, "write its value")
	}
	rows, err := plan.Combinations(expr.Scope{}, strategy)
	switch {
	case err != nil:
		j.problem(err.Error(), correctInput)
	case len(rows) == 0:
		j.problem(`"exclude" removes every combination of the matrix`, "remove the job")
	default:
		j.rows = rows
	}
}

var fromJSON = lazyregexp.New(`(?is)^\$\{\{ \(fromJSON\((.*)\)\) \}\}$`)

// computedMatrix converts a matrix in which the whole value or some lists have the form ${{ fromJSON(…) }}.
func (j *job) computedMatrix(matrix expr.Value) (out draft.Matrix) {
	from := func(v expr.Value) draft.Text {
		if m := fromJSON.FindStringSubmatch(v.String()); m != nil {
			source := strings.TrimSpace(m[1])
			if _, err := expr.Parse(source, nil); err == nil && parameter.MatchString(source) && source[0] == 'n' {
				return draft.Ref(source)
			} else if err == nil && !references(source).Reads("needs") {
				return j.flow.values.Evaluate("matrix", source)
			}
		}
		j.problem("narwhal can compute a matrix or one of its lists only from an output, and only beside lists of scalars",
			"compute the whole matrix in an earlier job")
		return ""
	}
	if matrix.Kind() != expr.Object {
		return draft.Matrix{From: from(matrix)}
	}
	for key, list := range matrix.Fields() {
		axis := draft.Axis{Name: key}
		for _, item := range list.Items() {
			if !isScalar(item) || !fitsLine(item.String()) {
				axis.Values = nil
				break
			}
			if axis.Values = append(axis.Values, draft.Lit(item.String())); item.Kind() == expr.Bool {
				out.Typed = append(out.Typed, key)
			}
		}
		if axis.Values == nil {
			axis.From = from(list)
		}
		out.Axes = append(out.Axes, axis)
	}
	return out
}

func isScalar(v expr.Value) bool { return v.Kind() != expr.Array && v.Kind() != expr.Object }

// seesTypes matches the parts of an expression for which null, or a number other than 0, may differ from its text.
var seesTypes = lazyregexp.New(`(?i)[<>]|'0?[\d.]*0'|'0\d|tojson`)

// withColumns rewrites the references of an expression to the matrix. asText says that its value becomes text.
func (j *job) withColumns(source string, asText bool) string {
	asText = asText && simpleOperand.MatchString(source)
	return expr.Rewrite(source, func(ref expr.Reference) (string, int) {
		if i := slices.Index(ref, "*"); i >= 0 {
			ref = ref[:i]
		}
		switch {
		case !readsRow(ref):
		case !j.dynamic:
			return j.rowOperand(ref, asText, seesTypes.MatchString(source)), len(ref)
		case len(ref) > 2 || ref[0] == "strategy":
			j.problem("a computed matrix has no "+draft.Quote(strings.Join(ref, ".")), "give each value its own key")
		}
		return "", 0
	})
}

// rowOperand returns an operand with the value of a reference in each combination.
func (j *job) rowOperand(ref expr.Reference, asText, needsTypes bool) string {
	values := mapTo(j.rows, func(row expr.Value) expr.Value { return row.Get(ref...) })
	encoded, name := mapTo(values, toJSON), strings.Join(ref[min(1, len(ref)-1):], "-")
	c, exact := textColumn(name, values)
	exact = exact && !slices.ContainsFunc(values, func(v expr.Value) bool {
		return v.Kind() == expr.Number && (needsTypes || !v.Truthy()) || v.IsNull() && needsTypes
	})
	if len(distinct(encoded)) > 1 {
		format := "%s"
		if !exact && !asText {
			c, format = column{name: name, values: encoded}, "fromJSON(%s)"
		}
		if key := j.addColumn(c); key != "" {
			return strings.Replace(format, "%s", "matrix."+key, 1)
		}
		j.splitBy(encoded)
	}
	if !isScalar(values[0]) {
		return "fromJSON(" + expr.Literal(expr.Str(encoded[0])) + ")"
	}
	return expr.Literal(values[0])
}

// textColumn returns a column with the text of each value. exact is false unless expressions see each as it is, except
// that a number is text.
func textColumn(name string, values []expr.Value) (c column, exact bool) {
	c = column{name: name, values: mapTo(values, expr.Value.String)}
	c.typed = slices.ContainsFunc(values, func(v expr.Value) bool { return v.Kind() == expr.Bool })
	return c, !slices.ContainsFunc(values, func(v expr.Value) bool {
		return !isScalar(v) || c.typed && v.Kind() == expr.String && (v.String() == "true" || v.String() == "false")
	})
}

// columnText returns a text that has the given value in each combination.
func (j *job) columnText(name string, values []string) draft.Text {
	if len(distinct(values)) > 1 {
		isSame := func(c column) bool { return slices.Equal(c.values, values) }
		if i := slices.IndexFunc(j.columns, isSame); i >= 0 {
			return draft.Ref("matrix." + j.columns[i].name)
		}
		if key := j.addColumn(column{name: name, values: values}); key != "" {
			return draft.Ref("matrix." + key)
		}
		j.splitBy(values)
	}
	return draft.Lit(values[0])
}

// addColumn returns the name of a column, which it adds if it is new. It returns "" if the matrix cannot have it.
func (j *job) addColumn(c column) string {
	c.name = strings.ReplaceAll(draft.Slug(strings.ToLower(c.name), "value"), ".", "-")
	if !propertyName.MatchString(c.name) || c.name == "include" || c.name == "exclude" {
		c.name = "_" + c.name
	}
	for _, old := range j.columns {
		if strings.HasPrefix(old.name, c.name) && old.typed == c.typed && slices.Equal(old.values, c.values) {
			return old.name
		}
	}
	if len(j.columns) >= maxColumns || slices.ContainsFunc(c.values, func(s string) bool { return !fitsLine(s) }) {
		return ""
	}
	c.name = draft.Unique(c.name, func(name string) bool { // names must also differ as variables
		return slices.ContainsFunc(j.columns, func(c column) bool { return draft.SecretName(c.name) == draft.SecretName(name) })
	})
	j.columns = append(j.columns, c)
	return c.name
}

func distinct(all []string) (out []string) {
	for _, s := range all {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

// splitBy requests a separate job for the combinations that have the same key. Only the first request counts.
func (j *job) splitBy(keys []string) {
	names := distinct(keys)
	if j.split != nil || len(names) < 2 {
		return
	}
	j.split = make([][]expr.Value, len(names))
	for i, key := range keys {
		n := slices.Index(names, key)
		j.split[n] = append(j.split[n], j.rows[i])
	}
}

// valuesOf returns the values of a key of the input's matrix.
func valuesOf(rows []expr.Value, key string) []expr.Value {
	return mapTo(rows, func(row expr.Value) expr.Value { return row.Get("matrix", key) })
}

// suffix names a part of a matrix by the values that its combinations share, and that others lack.
func suffix(rows, all []expr.Value) (name string) {
	const enough = 20
	count := func(rows []expr.Value, key string) int { return len(distinct(mapTo(valuesOf(rows, key), toJSON))) }
	for key, v := range rows[0].Get("matrix").Fields() {
		if count(rows, key) == 1 && count(all, key) > 1 && len(name) < enough && isScalar(v) && v.Kind() != expr.Bool {
			name += "-" + v.String()
		}
	}
	return name
}

// combinations returns the number of distinct combinations of the columns.
func (j *job) combinations() int {
	keys := make([]string, len(j.rows))
	for _, c := range j.columns {
		for i, text := range c.values {
			keys[i] += text + "\n"
		}
	}
	return len(distinct(keys))
}

// writeMatrix writes the columns that the job reads, and enough others to distinguish the combinations.
func (j *job) writeMatrix() {
	for key := range j.rows[0].Get("matrix").Fields() {
		columns, before := j.columns, j.combinations()
		if c, exact := textColumn(key, valuesOf(j.rows, key)); !exact || j.addColumn(c) == "" || j.combinations() == before {
			j.columns = columns
		}
	}
	if j.combinations() < len(j.rows) {
		index := column{name: "job_number"}
		for i := range j.rows {
			index.values = append(index.values, strconv.Itoa(i+1))
		}
		j.columns = append(j.columns, index)
	}
	m, size, include := &j.out.Matrix, 1, make([][]draft.Pair, len(j.rows))
	for _, c := range j.columns {
		values := distinct(c.values)
		size = min(size*len(values), len(j.rows)+1)
		if m.Axes = append(m.Axes, draft.Axis{Name: c.name, Values: draft.Lits(values)}); c.typed {
			m.Typed = append(m.Typed, c.name)
		}
		for i, text := range c.values {
			include[i] = append(include[i], draft.Pair{Name: c.name, Value: draft.Lit(text)})
		}
	}
	if size != len(j.rows) {
		m.Axes, m.Include = nil, include
	}
}
