package gitlab

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// external starts the name of a reference to a variable that the file does not define. It is a CI/CD variable of the
// project or a variable of the image. Such a reference never reaches the output.
const external = "external:"

const maxValue = 64 << 10 // bytes

// scope holds the variables of a job.
type scope struct {
	*converter
	source.Reader
	jobName   string
	variables []*source.Node // a later one overrides an earlier one
	matrix    draft.Matrix
	axes      []string // the variables of the matrix
	parallel  int
	facts     map[string]draft.Text // predefined variables that come from the keys of the job
	expanded  map[string]draft.Text
}

func (c *converter) newScope(r source.Reader, jobName string, variables []*source.Node) *scope {
	return &scope{converter: c, Reader: r, jobName: jobName, variables: variables, expanded: map[string]draft.Text{}}
}

// withMatrix reads "parallel".
func (s *scope) withMatrix(job *source.Node) *scope {
	n := job.Get("parallel")
	if !n.Is(source.Map) {
		s.parallel = s.Int(n)
		return s
	}
	f := s.Fields(n)
	entries := f.Take("matrix").Flat()
	f.Close()
	for _, entry := range entries {
		axes, combinations := s.matrixEntry(entry)
		s.matrix = draft.Matrix{Include: append(s.matrix.Include, combinations...)}
		if len(entries) == 1 {
			s.matrix = draft.Matrix{Axes: axes}
		}
	}
	return s
}

func (s *scope) matrixEntry(entry *source.Node) (axes []draft.Axis, combinations [][]draft.Pair) {
	for _, n := range s.Entries(entry) {
		axis := draft.Axis{Name: n.Key, Values: draft.Lits(s.Strings(n))}
		if n.Mentions("$") || max(len(combinations), 1)*len(axis.Values)+len(s.matrix.Include) > maxJobs {
			s.Problem(n.At(), "the matrix refers to variables, or is too large", "write its values, or split it")
			continue
		}
		axes, combinations = append(axes, axis), axis.Multiply(combinations)
		if !slices.Contains(s.axes, n.Key) {
			s.axes = append(s.axes, n.Key)
		}
	}
	return axes, combinations
}

// definition returns the entry of "variables" that defines a name, or nil.
func (s *scope) definition(name string) *source.Node {
	for _, n := range slices.Backward(s.variables) {
		if n.Key == name {
			return n
		}
	}
	return nil
}

// value returns a variable, with the variables in it expanded.
func (s *scope) value(at draft.Pos, name string) draft.Text {
	if slices.Contains(s.axes, name) {
		return draft.Ref("matrix." + name)
	}
	if value, ok := s.expanded[name]; ok {
		return value
	}
	n := s.definition(name)
	if n == nil {
		return s.predefined(at, name)
	}
	s.expanded[name] = draft.Ref(external + name) // the value within its own definition
	isDefault := s.isTestedDefault(n)
	expand := true
	if n.Is(source.Map) {
		f := s.Fields(n)
		f.Ignore(`to choose a value when you start a build, declare it under "inputs"`, "description", "options")
		if flag := f.Take("expand"); flag != nil {
			expand = s.Bool(flag)
		}
		n = f.Take("value")
		f.Close()
	}
	value := draft.Lit(s.String(n))
	if expand {
		value = s.expand(n, s.value)
	}
	if text, ok := value.Literal(); ok && isDefault && !strings.HasPrefix(text, "/") && !strings.Contains(text, "\n") {
		value = s.values.Add(name, `printf %s "${`+draft.Lit(name)+"-"+value.DoubleQuoted()+`}"`)
	}
	s.expanded[name] = value
	return value
}

// isTestedDefault reports whether n defines a global variable that a condition reads. A setting overrides it, as a
// variable of the project does in GitLab. That is not possible for a regular expression or for several lines.
func (c *converter) isTestedDefault(n *source.Node) bool {
	global := c.root.Get("variables").Get(n.Key)
	return global != nil && global.Pos == n.Pos && slices.Contains(c.tested, n.Key)
}

// testedVariables returns the variables in the conditions below n.
func testedVariables(n *source.Node, inCondition bool) (names []string) {
	inCondition = inCondition || n.Key == "if" || n.Key == "only" || n.Key == "except"
	if inCondition {
		for _, name := range source.Variables(nullComparison.ReplaceAllString(n.Value, "")) {
			names = append(names, name)
		}
	}
	for _, item := range n.Items {
		names = append(names, testedVariables(item, inCondition)...)
	}
	return names
}

// expand replaces $NAME and ${NAME} in a scalar. $$ is a literal $.
func (s *scope) expand(n *source.Node, value func(draft.Pos, string) draft.Text) draft.Text {
	var out strings.Builder
	for rest := s.String(n); rest != ""; {
		before, after, found := strings.Cut(rest, "$")
		out.WriteString(string(draft.Lit(before)))
		inner, braced := strings.CutPrefix(after, "{")
		name := source.Identifier(inner)
		switch rest = inner[len(name):]; {
		case !found:
		case out.Len() > maxValue:
			s.Problem(n.Pos, "the value is too long after expanding its variables", "shorten it")
			return ""
		case braced && !strings.HasPrefix(rest, "}"):
			s.Problem(n.Pos, "GitLab does not expand the operator in "+draft.Quote(n.Value),
				"compute the value in a command")
			return draft.Lit(n.Value)
		case !draft.IsVariableName(name):
			out.WriteString("$")
			rest = strings.TrimPrefix(after, "$")
		default:
			out.WriteString(string(value(n.Pos, name)))
			if braced {
				rest = rest[1:]
			}
		}
	}
	return draft.Text(out.String())
}

// text returns a scalar that no shell reads, with its variables expanded.
func (s *scope) text(n *source.Node) draft.Text {
	value := s.expand(n, s.value)
	if s.mayNeedDotenv(n, s.expand(n, s.afterDotenv().value)) {
		s.Problem(n.At(), draft.Quote(n.Value)+" may need a dotenv report, whose variables only commands can read",
			"pass the value through $NARWHAL_OUTPUT")
		return draft.Lit(n.Value)
	}
	return s.settle(n.At(), value)
}

// settle replaces the references to the project's variables with narwhal's repository variables.
func (s *scope) settle(at draft.Pos, t draft.Text) draft.Text {
	return t.Map(draft.Lit, func(ref string) draft.Text {
		name, ok := strings.CutPrefix(ref, external)
		switch {
		case !ok:
			return draft.Ref(ref)
		case draft.LooksSecret(name):
			s.Problem(at, "$"+name+" looks like a secret, which only commands can read", "use it in a command")
			return draft.Lit("$" + name)
		}
		s.Note(at, "the file does not define "+name+
			`, so it is empty until you run "narwhal config set var.`+name+` VALUE"`)
		return s.values.Setting(name)
	})
}

// isPredefined reports whether a name is in one of the groups of variables that GitLab defines.
func isPredefined(name string) bool {
	group, _, _ := strings.Cut(strings.TrimPrefix(name, "CI_"), "_")
	return strings.HasPrefix(name, "GITLAB_USER_") || name == "GITLAB_CI" || name == "GITLAB_FEATURES" ||
		strings.HasPrefix(name, "CI_") && slices.Contains(strings.Fields(`
			API BUILD BUILDS COMMIT CONCURRENT CONFIG DEFAULT DEPENDENCY DEPLOY ENVIRONMENT EXTERNAL JOB
			KUBERNETES MERGE NODE OPEN PAGES PIPELINE PROJECT REGISTRY RELEASE REPOSITORY RUNNER SERVER TEMPLATE
			TRIGGER`), group)
}

// predefined returns the value of a variable that the file does not define.
func (s *scope) predefined(at draft.Pos, name string) draft.Text {
	if name == "CI" {
		return "true"
	}
	if !isPredefined(name) {
		return draft.Ref(external + name)
	}
	current := strings.NewReplacer("CI_BUILD_REF_", "CI_COMMIT_REF_", "CI_BUILD_REF", "CI_COMMIT_SHA",
		"CI_BUILD_TAG", "CI_COMMIT_TAG", "CI_BUILD_", "CI_JOB_").Replace(name) // the names before GitLab 9
	if current == "CI_COMMIT_MESSAGE" {
		s.Note(at, name+" has only the first line of the commit message")
	}
	if current == "GITLAB_USER_LOGIN" || current == "GITLAB_USER_NAME" {
		s.Note(at, name+" is the forge's user name of the commit's author, or else the name in the commit")
		return draft.Ref("NARWHAL_COMMIT_AUTHOR")
	}
	if value, ok := s.directValues()[current]; ok {
		return value
	}
	if script := variableScript(current); script != "" {
		return s.values.Add(current, script)
	}
	if value, ok := s.serverVariable(at, name); ok {
		return value
	}
	s.Problem(at, "narwhal has no equivalent of the variable "+name, "replace it with its value, or with a secret")
	return draft.Lit("$" + name)
}

// directValues returns the predefined variables that ${…} can express.
func (s *scope) directValues() map[string]draft.Text {
	ref, build := draft.Ref, draft.Ref("NARWHAL_BUILD")
	values := map[string]draft.Text{
		"GITLAB_CI": "true", "CI_PROJECT_DIR": draft.Workspace, "CI_PROJECT_PATH": ref("NARWHAL_REPO"),
		"CI_COMMIT_SHA": ref("NARWHAL_COMMIT"), "CI_COMMIT_BRANCH": ref("NARWHAL_BRANCH"),
		"CI_COMMIT_TAG": ref("NARWHAL_TAG"), "CI_COMMIT_REF_NAME": ref("NARWHAL_SOURCE_BRANCH") + ref("NARWHAL_TAG"),
		"CI_COMMIT_MESSAGE": ref("NARWHAL_COMMIT_MESSAGE"), "CI_COMMIT_TITLE": ref("NARWHAL_COMMIT_MESSAGE"),
		"CI_DEFAULT_BRANCH": ref("NARWHAL_DEFAULT_BRANCH"), "CI_PIPELINE_ID": build, "CI_PIPELINE_IID": build,
		"CI_MERGE_REQUEST_IID": ref("NARWHAL_PULL_REQUEST"), "CI_MERGE_REQUEST_ID": ref("NARWHAL_PULL_REQUEST"),
		"CI_MERGE_REQUEST_TARGET_BRANCH_NAME": ref("NARWHAL_BASE"),
	}
	switch {
	case s.parallel > 1:
		values["CI_NODE_INDEX"], values["CI_NODE_TOTAL"] = ref("NARWHAL_PARALLEL_INDEX"), ref("NARWHAL_PARALLEL_TOTAL")
		values["CI_JOB_NAME"] = draft.Lit(s.jobName) + " " + values["CI_NODE_INDEX"] + "/" + values["CI_NODE_TOTAL"]
	case s.axes == nil:
		values["CI_NODE_INDEX"], values["CI_NODE_TOTAL"], values["CI_JOB_NAME"] = "", "1", draft.Lit(s.jobName)
		values["CI_JOB_NAME_SLUG"] = draft.Lit(draft.HostName(s.jobName))
	}
	maps.Copy(values, s.facts)
	return values
}

// variableScript returns a script that prints a predefined variable, or "".
func variableScript(name string) draft.Text {
	const slug = ` | tr A-Z a-z | sed 's/[^a-z0-9]/-/g' | cut -c 1-63 | sed 's/^-*//; s/-*$//'`
	return map[string]draft.Text{
		"CI_COMMIT_SHORT_SHA":                 `printf %.8s "$NARWHAL_COMMIT"`,
		"CI_COMMIT_REF_SLUG":                  `echo "$NARWHAL_SOURCE_BRANCH$NARWHAL_TAG"` + slug,
		"CI_COMMIT_BEFORE_SHA":                `echo "${NARWHAL_PREVIOUS_COMMIT:-$(printf %040d 0)}"`,
		"CI_PROJECT_NAME":                     `echo "${NARWHAL_REPO##*/}"`,
		"CI_PROJECT_NAMESPACE":                `echo "${NARWHAL_REPO%/*}"`,
		"CI_PROJECT_ROOT_NAMESPACE":           `echo "${NARWHAL_REPO%%/*}"`,
		"CI_PROJECT_PATH_SLUG":                `echo "$NARWHAL_REPO"` + slug,
		"CI_PIPELINE_URL":                     `echo "${NARWHAL_URL%/}/builds/$NARWHAL_BUILD"`,
		"CI_PIPELINE_CREATED_AT":              `date -u +%Y-%m-%dT%H:%M:%SZ`,
		"CI_MERGE_REQUEST_SOURCE_BRANCH_NAME": `echo "${NARWHAL_BASE:+$NARWHAL_SOURCE_BRANCH}"`,
		"CI_PIPELINE_SOURCE": `echo "$NARWHAL_EVENT" | ` +
			`sed 's/tag/push/; s/pull_request/merge_request_event/; s/manual/web/'`,
	}[name]
}
