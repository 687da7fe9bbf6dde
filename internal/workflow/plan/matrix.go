package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

const (
	maxCombinations = 256     // as at GitHub
	maxProduct      = 1 << 14 // combinations before "exclude"
	maxFilterValues = 4096    // in each of "include" and "exclude"
	maxLists        = 64
)

// strategy is an evaluated "strategy". Without a matrix, it has one empty combination.
type strategy struct {
	hasMatrix    bool
	failFast     bool
	maxParallel  int
	combinations []combination
}

type combination struct {
	matrix expr.Value
	named  expr.Value // without the values that "include" has added to an existing combination
}

func readStrategy(scope expr.Scope, template expr.Value) (strategy, error) {
	s := strategy{failFast: true, combinations: []combination{{}}}
	if template.IsNull() {
		return s, nil
	}
	v, err := scope.Expand(template)
	if err = cmp.Or(err, checkKeys(v, "matrix", "fail-fast", "max-parallel")); err != nil {
		return strategy{}, err
	}
	if s.failFast, err = toBool(v.Get("fail-fast"), true); err != nil {
		return strategy{}, fmt.Errorf("fail-fast: %w", err)
	}
	limit, err := toNumber(v.Get("max-parallel"), 0)
	if err != nil {
		return strategy{}, fmt.Errorf("max-parallel: %w", err)
	}
	s.maxParallel = int(min(max(limit, 0), maxJobs))
	matrix, ok := v.Lookup("matrix")
	if !ok {
		return s, nil
	}
	s.hasMatrix = true
	if s.combinations, err = combine(matrix); err != nil {
		return strategy{}, fmt.Errorf("matrix: %w", err)
	}
	return s, nil
}

// contexts returns the contexts matrix and strategy of a combination.
func (s strategy) contexts(i int) expr.Value {
	total := len(s.combinations)
	own := expr.Map().With("fail-fast", expr.Boolean(s.failFast)).With("job-index", expr.Num(float64(i))).
		With("job-total", expr.Num(float64(total))).With("max-parallel", expr.Num(float64(cmp.Or(s.maxParallel, total))))
	return expr.Map().With("matrix", s.combinations[i].matrix).With("strategy", own)
}

// suffixes returns a distinct ending for the name of each combination's job.
func (s strategy) suffixes() []string {
	all, taken := make([]string, len(s.combinations)), make(map[string]bool)
	for i, c := range s.combinations {
		values := display.Line(strings.Join(scalars(c.named), ", "), maxTitle)
		for values == "" || taken[values] {
			values = strings.TrimSpace(values + " #" + strconv.Itoa(i+1))
		}
		all[i], taken[values] = " ("+values+")", true
	}
	return all
}

// title appends the combination's values to a name, and shortens the result as GitHub does.
func (c combination) title(name string) string {
	values := scalars(c.named)
	if len(values) == 0 {
		return name
	}
	title := []rune(name + " (" + strings.Join(values, ", ") + ")")
	if len(title) > maxTitle {
		return string(title[:maxTitle-3]) + "..."
	}
	return string(title)
}

// texts returns the combination for display.
func (c combination) texts() map[string]string {
	texts := make(map[string]string, c.matrix.Len())
	for key, v := range c.matrix.Fields() {
		texts[display.Line(key, maxTitle)] = display.Line(strings.Join(scalars(v), ", "), maxTitle)
	}
	return texts
}

// scalars returns the values at all depths of v that are not empty.
func scalars(v expr.Value) (all []string) {
	if text, err := toText(v); err == nil && text != "" {
		return []string{text}
	}
	for _, item := range v.Items() {
		all = append(all, scalars(item)...)
	}
	return all
}

// combine returns the product of a matrix's lists without the excluded combinations. An entry of "include" extends the
// combinations that it matches, or else becomes one.
func combine(matrix expr.Value) (all []combination, err error) {
	m, err := readMatrix(matrix)
	if err != nil {
		return nil, err
	}
	matched := make([]bool, len(m.include))
	for n := 0; n < m.size && len(all) <= maxCombinations; n++ {
		values := m.at(n)
		if slices.ContainsFunc(m.exclude, func(filter expr.Value) bool { return contains(values, filter) }) {
			continue
		}
		c := combination{matrix: values, named: values}
		for i, entry := range m.include {
			if contains(values, entry.filter) {
				c.matrix, matched[i] = c.matrix.Merge(entry.extra), true
			}
		}
		all = append(all, c)
	}
	for i, entry := range m.include {
		if values := entry.filter.Merge(entry.extra); !matched[i] {
			all = append(all, combination{matrix: values, named: values})
		}
	}
	if len(all) > maxCombinations {
		return nil, fmt.Errorf("there are more than %d combinations; remove some, or split the job", maxCombinations)
	}
	return all, nil
}

// contains reports whether each scalar in a filter equals the value at the same place in v.
func contains(v, filter expr.Value) bool {
	switch filter.Kind() {
	case expr.Object:
		for key, want := range filter.Fields() {
			if !contains(v.Get(key), want) {
				return false
			}
		}
	case expr.Array:
		for i, want := range filter.Items() {
			var item expr.Value
			if v.Kind() == expr.Array && i < v.Len() {
				item = v.Items()[i]
			}
			if !contains(item, want) {
				return false
			}
		}
	default:
		return v.Equal(filter)
	}
	return true
}

// matrix is a valid matrix before it is expanded.
type matrix struct {
	lists   []expr.Field
	size    int // of their product; 0 without lists
	include []inclusion
	exclude []expr.Value
}

// inclusion is an entry of "include". filter has the keys of the matrix's lists, and extra has the others.
type inclusion struct{ filter, extra expr.Value }

func readMatrix(v expr.Value) (m matrix, err error) {
	if v.Kind() != expr.Object {
		return m, wrongType(v, "a mapping")
	}
	for key, list := range v.Fields() {
		switch {
		case list.Kind() != expr.Array:
			return m, fmt.Errorf("%.60s: %w", key, wrongType(list, "a list"))
		case key == "include" || key == "exclude":
			if err := checkFilters(list); err != nil {
				return m, fmt.Errorf("%s: %w", key, err)
			}
		case len(m.lists) == maxLists:
			return m, fmt.Errorf("there are more than %d lists", maxLists)
		case list.Len() == 0:
			return m, fmt.Errorf(`%.60s has no values; if that is expected, skip the job with "if"`, key)
		default:
			m.lists, m.size = append(m.lists, expr.Field{Key: key, Value: list}), max(m.size, 1)*list.Len()
		}
		if m.size > maxProduct {
			return m, fmt.Errorf(`there are more than %d combinations before "exclude"; use "include" instead`, maxProduct)
		}
	}
	if m.size == 0 && v.Get("include").Len() == 0 {
		return m, errors.New(`there are no values; if that is expected, skip the job with "if"`)
	}
	return m, m.readFilters(v)
}

func checkFilters(list expr.Value) error {
	if countValues(list) > maxFilterValues {
		return fmt.Errorf("there are more than %d values", maxFilterValues)
	}
	for _, entry := range list.Items() {
		if entry.Kind() != expr.Object || entry.Len() == 0 {
			return errors.New("each entry must be a mapping with at least one key")
		}
	}
	return nil
}

func countValues(v expr.Value) int {
	n := 1
	for _, item := range v.Items() {
		n += countValues(item)
	}
	return n
}

func (m *matrix) readFilters(v expr.Value) error {
	lists := expr.Map(m.lists...)
	for _, entry := range v.Get("include").Items() {
		var filter, extra []expr.Field
		for key, value := range entry.Fields() {
			if _, ok := lists.Lookup(key); ok {
				filter = append(filter, expr.Field{Key: key, Value: value})
			} else {
				extra = append(extra, expr.Field{Key: key, Value: value})
			}
		}
		m.include = append(m.include, inclusion{expr.Map(filter...), expr.Map(extra...)})
	}
	m.exclude = v.Get("exclude").Items()
	for _, entry := range m.exclude {
		for key := range entry.Fields() {
			if _, ok := lists.Lookup(key); !ok {
				return fmt.Errorf("exclude: the matrix has no list %.60q", key)
			}
		}
	}
	return nil
}

// at returns a combination of the product. The last list varies fastest.
func (m *matrix) at(n int) expr.Value {
	fields := make([]expr.Field, len(m.lists))
	for i, list := range slices.Backward(m.lists) {
		fields[i] = expr.Field{Key: list.Key, Value: list.Value.Items()[n%list.Value.Len()]}
		n /= list.Value.Len()
	}
	return expr.Map(fields...)
}
