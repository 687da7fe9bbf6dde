package github

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// statusOf returns the statuses for which a status function is true, or 0 for any other function.
func statusOf(function string) statuses {
	return map[string]statuses{
		"success": succeeded, "failure": failed, "cancelled": canceled, "always": anyStatus,
	}[strings.ToLower(function)]
}

func hasStatusFunction(n actionlint.ExprNode) (found bool) {
	actionlint.VisitExprNode(n, func(n, _ actionlint.ExprNode, _ bool) {
		if call, ok := n.(*actionlint.FuncCallNode); ok && statusOf(call.Callee) != 0 {
			found = true
		}
	})
	return found
}

func (e *evaluator) call(t term, n *actionlint.FuncCallNode) choices {
	if s := statusOf(n.Callee); s != 0 && len(n.Args) == 0 {
		if e.scenario != nil {
			return only(t, boolOf(e.scenario.is(s)))
		}
		return append(only(t.after(s), boolOf(true)), only(t.after(^s), boolOf(false))...)
	}
	return e.each(t, n.Args, nil, func(t term, args []value) choices {
		switch name := strings.ToLower(n.Callee); {
		case len(args) == 2 && (name == "contains" || name == "startswith" || name == "endswith"):
			return e.search(t, name, args[0], args[1])
		case len(args) > 0 && name == "format" && args[0].known() && len(args[0].text) < maxExpression:
			return only(t, stringOf(format(string(args[0].text), args[1:])))
		case len(args) == 1 && name == "fromjson" && args[0].known() && json.Valid([]byte(args[0].text)):
			return only(t, parseJSON(string(args[0].text)))
		case len(args) > 0 && name == "join" && args[0].kind == arrayKind:
			return only(t, joinItems(args[0].items, append(args, stringOf(","))[1].text))
		case len(args) > 0 && name == "hashfiles" && e.job.inCacheKey:
			return e.checksums(t, args)
		}
		return e.fail(t, "%s() has no equivalent here", n.Callee)
	})
}

// search implements contains(), startsWith() and endsWith().
func (e *evaluator) search(t term, function string, in, item value) choices {
	if function == "contains" && in.kind == arrayKind {
		found := only(t, boolOf(false))
		for _, candidate := range in.items {
			found = e.then(found, func(t term, v value) choices {
				if v.truthy() {
					return only(t, v)
				}
				return e.compare(t, actionlint.CompareOpNodeKindEq, item, candidate)
			})
		}
		return found
	}
	if !in.known() || !item.known() {
		return match(t, test{subject: in.text, operand: item.text,
			anyStart: function != "startswith", anyEnd: function != "endswith"})
	}
	has := map[string]func(s, part string) bool{
		"contains": strings.Contains, "startswith": strings.HasPrefix, "endswith": strings.HasSuffix,
	}[function]
	return only(t, boolOf(has(strings.ToLower(string(in.text)), strings.ToLower(string(item.text)))))
}

func parseJSON(text string) value {
	docs, err := source.Parse(source.File{Data: []byte(text)})
	if err != nil {
		return value{}
	}
	return valueOf(docs[0])
}

func joinItems(items []value, separator draft.Text) value {
	var texts []draft.Text
	for _, item := range items[:min(len(items), maxCombinations)] {
		texts = append(texts, item.text)
	}
	return stringOf(join(texts, separator))
}

func (e *evaluator) checksums(t term, patterns []value) choices {
	if slices.ContainsFunc(patterns, func(v value) bool {
		return !v.known() || v.text == "" || strings.ContainsAny(string(v.text), "!{}\n") || v.text[0] == '/'
	}) {
		return e.fail(t, "hashFiles() needs patterns in the workspace, without exclusions")
	}
	var sums []draft.Text
	for _, pattern := range patterns {
		sums = append(sums, ref("checksum:"+strings.TrimPrefix(string(pattern.text), "./")))
	}
	return only(t, stringOf(join(sums, "-")))
}
