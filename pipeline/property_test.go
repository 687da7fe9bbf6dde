package pipeline

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// randomMatrix is a generated matrix.
type randomMatrix struct {
	axes             []axis
	include, exclude []combination
}

func drawCombinations(t *rapid.T, label string, keys []string) []combination {
	var all []combination
	for i := range rapid.IntRange(0, 4).Draw(t, label) {
		c := combination{}
		for _, k := range keys {
			if rapid.Bool().Draw(t, fmt.Sprint(label, i, k)) {
				c[k] = fmt.Sprint(rapid.IntRange(0, 3).Draw(t, fmt.Sprint(label, i, k, "value")))
			}
		}
		if len(c) > 0 {
			all = append(all, c)
		}
	}
	return all
}

func drawMatrix(t *rapid.T) randomMatrix {
	var m randomMatrix
	var keys []string
	for i := range rapid.IntRange(0, 3).Draw(t, "axes") {
		a := axis{key: string(rune('a' + i))}
		for v := range rapid.IntRange(1, 3).Draw(t, "values") {
			a.values = append(a.values, fmt.Sprint(v))
		}
		m.axes = append(m.axes, a)
		keys = append(keys, a.key)
	}
	m.exclude = drawCombinations(t, "exclude", keys)
	m.include = drawCombinations(t, "include", append(keys, "y", "z"))
	return m
}

func (m randomMatrix) yaml() string {
	var b strings.Builder
	b.WriteString("jobs:\n  j:\n    steps: [{command: x}]\n    matrix:\n      x-none:\n")
	for _, a := range m.axes {
		fmt.Fprintf(&b, "      %s: [%s]\n", a.key, strings.Join(a.values, ", "))
	}
	for name, all := range map[string][]combination{"include": m.include, "exclude": m.exclude} {
		if all == nil {
			continue
		}
		fmt.Fprintf(&b, "      %s:\n", name)
		for _, c := range all {
			sign := "-"
			for _, k := range slices.Sorted(maps.Keys(c)) {
				fmt.Fprintf(&b, "        %s %s: %s\n", sign, k, c[k])
				sign = " "
			}
		}
	}
	return b.String()
}

// naiveExpand is an independent implementation of expandMatrix. It enumerates the combinations by index and applies
// the matching includes to each.
func (m randomMatrix) naiveExpand() []map[string]string {
	total := 1
	for _, a := range m.axes {
		total *= len(a.values)
	}
	if len(m.axes) == 0 {
		total = 0
	}
	matched := func(inst map[string]string, c combination, only func(k string) bool) bool {
		for k, v := range c {
			if only(k) && inst[k] != v {
				return false
			}
		}
		return true
	}
	isAxis := func(k string) bool {
		return slices.ContainsFunc(m.axes, func(a axis) bool { return a.key == k })
	}
	var all []map[string]string
	used := map[int]bool{}
	for n := range total {
		inst, rest := map[string]string{}, n
		for i := len(m.axes) - 1; i >= 0; i-- {
			values := m.axes[i].values
			inst[m.axes[i].key] = values[rest%len(values)]
			rest /= len(values)
		}
		excluded := false
		for _, ex := range m.exclude {
			excluded = excluded || matched(inst, ex, func(string) bool { return true })
		}
		if excluded {
			continue
		}
		full := maps.Clone(inst)
		for i, in := range m.include {
			if matched(inst, in, isAxis) {
				used[i] = true
				for k, v := range in {
					full[k] = v
				}
			}
		}
		all = append(all, full)
	}
	for i, in := range m.include {
		if !used[i] {
			all = append(all, map[string]string(maps.Clone(in)))
		}
	}
	return all
}

func TestMatrixProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := drawMatrix(t)
		want := m.naiveExpand()
		duplicate := false
		for i := range want {
			for j := range i {
				duplicate = duplicate || maps.Equal(want[i], want[j])
			}
		}
		p, err := plan("", []byte(m.yaml()), Options{})
		if wantErr := duplicate || len(want) == 0; wantErr != (err != nil) {
			t.Fatalf("got error %v, want an error: %v\n%s", err, wantErr, m.yaml())
		}
		if err != nil {
			return
		}
		var got []map[string]string
		names := map[string]bool{}
		for _, j := range p.Jobs {
			got = append(got, j.Matrix)
			names[j.Name] = true
			for k, v := range j.Matrix {
				if j.Env[variableOf(matrixPrefix, k)] != v {
					t.Fatalf("job %s: env %v", j.Name, j.Env)
				}
			}
		}
		if !reflect.DeepEqual(got, want) || len(names) != len(want) {
			t.Fatalf("got %v\nwant %v\nof %s", got, want, m.yaml())
		}
	})
}

// TestNeedsProperty generates jobs with random dependencies, some with a matrix. A file must be rejected exactly if
// the transitive closure shows that a job depends on itself.
func TestNeedsProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 7).Draw(t, "jobs")
		needs := make([][]bool, n)
		sizes := make([]int, n)
		var b strings.Builder
		b.WriteString("jobs:\n")
		for i := range n {
			needs[i] = make([]bool, n)
			var names []string
			for j := range n {
				if j != i && rapid.IntRange(0, 3).Draw(t, fmt.Sprint(i, "needs", j)) == 0 {
					needs[i][j] = true
					names = append(names, fmt.Sprintf("j%d", j))
				}
			}
			sizes[i] = rapid.IntRange(0, 2).Draw(t, "size")
			fmt.Fprintf(&b, "  j%d: {needs: [%s], steps: [{command: x}]", i, strings.Join(names, ", "))
			if sizes[i] > 0 {
				fmt.Fprintf(&b, ", matrix: {n: [%s]}", strings.Join([]string{"1", "2"}[:sizes[i]], ", "))
			}
			b.WriteString("}\n")
		}
		reach := make([][]bool, n)
		for i := range needs {
			reach[i] = slices.Clone(needs[i])
		}
		for k := range n {
			for i := range n {
				for j := range n {
					reach[i][j] = reach[i][j] || reach[i][k] && reach[k][j]
				}
			}
		}
		cyclic := false
		for i := range n {
			cyclic = cyclic || reach[i][i]
		}
		p, err := plan("", []byte(b.String()), Options{})
		if cyclic != (err != nil) {
			t.Fatalf("got error %v, has a cycle: %v\n%s", err, cyclic, b.String())
		}
		if err != nil {
			return
		}
		jobIndex := func(j Job) int {
			i := 0
			_, _ = fmt.Sscanf(j.Name, "j%d", &i)
			return i
		}
		for _, job := range p.Jobs {
			var want []string
			for _, other := range p.Jobs {
				if needs[jobIndex(job)][jobIndex(other)] {
					want = append(want, other.Name)
				}
			}
			if !slices.Equal(slices.Sorted(slices.Values(job.Needs)), slices.Sorted(slices.Values(want))) {
				t.Fatalf("%s needs %v, want %v\n%s", job.Name, job.Needs, want, b.String())
			}
		}
	})
}

// TestGlobProperty compares matchGlob with a naive backtracking matcher.
func TestGlobProperty(t *testing.T) {
	pieces := rapid.SampledFrom([]string{"a", "b", "/", "*", "**", "?", "**/", "/**"})
	rapid.Check(t, func(t *rapid.T) {
		glob := strings.Join(rapid.SliceOfN(pieces, 0, 6).Draw(t, "glob"), "")
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "/"}), 0, 7).Draw(t, "text"), "")
		if got, want := matchGlob(glob, text), naiveMatch(parseGlob(glob), text); got != want {
			t.Fatalf("matchGlob(%q, %q) = %v, want %v", glob, text, got, want)
		}
	})
}

func naiveMatch(parts []globPart, s string) bool {
	if len(parts) == 0 {
		return s == ""
	}
	for i := range len(s) + 1 {
		head, matched := s[:i], false
		switch parts[0].kind {
		case globChar:
			matched = head == string(parts[0].char)
		case globAny:
			matched = i == 1 && head != "/"
		case globStar:
			matched = !strings.Contains(head, "/")
		case globAll:
			matched = true
		case globDirs:
			matched = head == "" || strings.HasSuffix(head, "/")
		}
		if matched && naiveMatch(parts[1:], s[i:]) {
			return true
		}
	}
	return false
}
