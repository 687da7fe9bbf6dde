package github

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// Limits of a matrix in narwhal.
const (
	maxCombinations = 256
	maxColumns      = 12 // leaves room for the keys that distinguish combinations
	maxMatrixValue  = 100
)

// column is a key of the converted matrix, with one value for each combination.
type column struct {
	name   string
	values []string
}

func fitsMatrix(text string) bool {
	return len(text) <= maxMatrixValue && !strings.Contains(text, "${") && !strings.ContainsAny(text, "\n\r\t") &&
		text == strings.TrimSpace(text)
}

// column returns a text that has the given value in each combination.
func (j *job) column(name string, values []string) (draft.Text, bool) {
	if len(distinct(values)) == 1 {
		return draft.Lit(values[0]), true
	}
	i := slices.IndexFunc(j.columns, func(c column) bool { return slices.Equal(c.values, values) })
	if i < 0 && len(j.columns) >= maxColumns {
		return "", false
	}
	if i < 0 {
		i = j.addColumn(name, values)
	}
	return ref("matrix." + j.columns[i].name), true
}

func (j *job) addColumn(name string, values []string) int {
	if name = draft.Slug(name, "value"); name[0] <= '9' || name == "include" || name == "exclude" {
		name = "_" + name
	}
	name = draft.Unique(name, func(name string) bool {
		return slices.ContainsFunc(j.columns, func(c column) bool {
			return draft.SecretName(c.name) == draft.SecretName(name)
		})
	})
	j.columns = append(j.columns, column{name, values})
	return len(j.columns) - 1
}

func distinct[T comparable](all []T) []T {
	var out []T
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
	if j.groups != nil || len(names) < 2 {
		return
	}
	j.groups = make([][]value, len(names))
	for i, key := range keys {
		n := slices.Index(names, key)
		j.groups[n] = append(j.groups[n], j.rows[i])
	}
}

// columnOf returns the texts of a key of GitHub's matrix.
func columnOf(rows []value, key string) []string {
	var texts []string
	for _, row := range rows {
		texts = append(texts, row.get(key).text.String())
	}
	return texts
}

// suffix names a part of a matrix by the values that its combinations share, and that others lack.
func suffix(rows, all []value) string {
	var name string
	for _, key := range rows[0].keys {
		texts := distinct(columnOf(rows, key))
		if len(texts) == 1 && len(distinct(columnOf(all, key))) > 1 && len(name) < 20 &&
			rows[0].get(key).kind < arrayKind && rows[0].get(key).kind != boolKind {
			name += "-" + texts[0]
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

// writeMatrix writes the columns that the job refers to, and enough others to distinguish the combinations.
func (j *job) writeMatrix() {
	for _, key := range j.rows[0].keys {
		texts, before := columnOf(j.rows, key), j.combinations()
		if len(j.columns) <= maxColumns && !slices.ContainsFunc(texts, func(s string) bool { return !fitsMatrix(s) }) {
			if j.addColumn(key, texts); j.combinations() == before {
				j.columns = j.columns[:len(j.columns)-1]
			}
		}
	}
	if j.combinations() < len(j.rows) {
		var numbers []string
		for i := range j.rows {
			numbers = append(numbers, strconv.Itoa(i+1))
		}
		j.addColumn("index", numbers)
	}
	size, include := 1, make([][]draft.Pair, len(j.rows))
	for _, c := range j.columns {
		values := distinct(c.values)
		size = min(size*len(values), maxCombinations+1)
		j.out.Matrix.Axes = append(j.out.Matrix.Axes, draft.Axis{Name: c.name, Values: draft.Lits(values)})
		for i, text := range c.values {
			include[i] = append(include[i], draft.Pair{Name: c.name, Value: draft.Lit(text)})
		}
	}
	if size != len(j.rows) || slices.ContainsFunc(j.columns,
		func(c column) bool { return slices.Contains(c.values, "") }) {
		j.out.Matrix = draft.Matrix{Include: include}
	}
}

// readMatrix returns the combinations of a job. A job without a matrix has one, which is null.
func (j *job) readMatrix(n *source.Node) []value {
	if n.IsNull() || j.dynamicMatrix(n) {
		return []value{{}}
	}
	matrix := j.resolve(valueOf(n), n.Pos.Line)
	rows, ok := product(matrix)
	rows = slices.DeleteFunc(rows, func(row value) bool {
		return slices.ContainsFunc(matrix.get("exclude").items, func(entry value) bool { return covers(row, entry) })
	})
	include := matrix.get("include").items
	if ok = ok && len(include) <= maxCombinations && len(rows) <= maxCombinations; ok {
		rows = included(rows, include, matrix.keys)
	}
	if !ok || len(rows) == 0 || len(rows) > maxCombinations {
		j.out.Problem(n.At(), "the matrix is invalid, empty or has more than 256 combinations",
			"correct it and import again")
		return []value{{}}
	}
	return rows
}

// resolve evaluates the expressions in a matrix.
func (j *job) resolve(v value, line int) value {
	if text := string(v.text); v.kind == stringKind && strings.Contains(text, "${{") {
		s := &actionlint.String{Value: text, Pos: &actionlint.Pos{Line: line}}
		all := j.checked(s, j.rowValues(s)[0])
		if _, ok := all.single(); !ok || len(all) == 0 || !planned(all[0].text) {
			j.problem(s.Pos, "the matrix depends on the build", "write its values, or compute it in an earlier job")
			return value{}
		}
		return all[0].value
	}
	for i, item := range v.items {
		v.items[i] = j.resolve(item, line)
	}
	return v
}

func product(matrix value) (rows []value, ok bool) {
	for i, key := range matrix.keys {
		if key == "include" || key == "exclude" {
			continue
		}
		if rows == nil {
			rows = []value{{}}
		}
		items := matrix.items[i].items
		if matrix.items[i].kind != arrayKind || len(items) == 0 || len(rows)*len(items) > 4*maxCombinations {
			return nil, false
		}
		var longer []value
		for _, row := range rows {
			for _, item := range items {
				longer = append(longer, row.with(key, item))
			}
		}
		rows = longer
	}
	return rows, true
}

// covers reports whether v has all the properties of part.
func covers(v, part value) bool {
	if part.kind < arrayKind {
		return v.text == part.text
	}
	for i, key := range part.keys {
		if !covers(v.get(key), part.items[i]) {
			return false
		}
	}
	return part.kind == objectKind || reflect.DeepEqual(v, part)
}

// included merges each entry into the rows whose axes it does not change, or else appends it.
func included(rows, include []value, axes []string) []value {
	original := len(rows)
	for _, entry := range include {
		merged := false
		for i, row := range rows[:original] {
			if slices.ContainsFunc(entry.keys, func(key string) bool {
				return slices.Contains(axes, key) && !covers(row.get(key), entry.get(key))
			}) {
				continue
			}
			for k, key := range entry.keys {
				rows[i] = rows[i].with(key, entry.items[k])
			}
			merged = true
		}
		if !merged {
			rows = append(rows, entry)
		}
	}
	return rows
}

// dynamicMatrix converts a matrix that comes from the outputs of other jobs. It returns false for any other matrix.
func (j *job) dynamicMatrix(n *source.Node) bool {
	matrix := draft.Matrix{From: j.outputAsJSON(n)}
	found := matrix.From != ""
	for _, item := range n.Items {
		axis := draft.Axis{Name: strings.ToLower(item.Key), From: j.outputAsJSON(item)}
		for _, v := range valueOf(item).items {
			if v.kind >= arrayKind || !fitsMatrix(string(v.text)) {
				return false
			}
			axis.Values = append(axis.Values, v.text)
		}
		if axis.From == "" && axis.Values == nil {
			return false
		}
		matrix.Axes, found = append(matrix.Axes, axis), found || axis.From != ""
	}
	if found {
		j.out.Matrix, j.dynamic = matrix, true
	}
	return found
}

// outputAsJSON returns the reference in ${{ fromJSON(needs.JOB.outputs.NAME) }}, or "" for any other value.
func (j *job) outputAsJSON(n *source.Node) draft.Text {
	expr, _ := soleExpression(n.Text()) // resolve reports errors
	call, ok := expr.expr.(*actionlint.FuncCallNode)
	if !ok || !strings.EqualFold(call.Callee, "fromJSON") || len(call.Args) != 1 {
		return ""
	}
	e := evaluator{job: j}
	text, ok := e.eval(j.scope, call.Args[0]).single()
	if name, _ := text.Name(); !ok || !strings.HasPrefix(name, "needs.") {
		return ""
	}
	return text
}
