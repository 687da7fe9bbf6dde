package plan

import (
	"errors"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

const tokenSecret = "GITHUB_TOKEN"

// programReferences returns the references in all values of a program that can read secrets.
func programReferences(p *workflow.Program) (refs expr.References) {
	values := slices.Concat(p.Env, p.Defaults, []expr.Value{p.Outputs})
	for _, s := range p.Steps {
		values = append(values, s.With, s.Env, s.ContinueOnError, s.TimeoutMinutes,
			expr.Str(s.Name), expr.Str(s.Run), expr.Str(s.Shell), expr.Str(s.WorkingDirectory))
		if condition, err := expr.ParseCondition(s.If, nil); err == nil { // Forgejo and Gitea allow secrets there
			refs = append(refs, condition.References()...)
		}
	}
	return append(refs, expr.ReferencesIn(values...)...)
}

// serviceReferences returns the references in the variables of the job's services.
func (d *decl) serviceReferences() (refs expr.References) {
	for _, service := range d.job.Services.Items() {
		_, env := splitContainer(service)
		refs = append(refs, expr.ReferencesIn(env)...)
	}
	return refs
}

// secretUse describes the stored secrets that expressions read.
type secretUse struct {
	names []string // sorted
	all   bool     // an expression computes a name
	// calls has only the passed secrets that are read. The others could not be evaluated from names.
	calls []workflow.SecretMapping
}

// storedSecrets follows references to secrets back through the calls that have passed them. The token is always
// included, because the defaults of actions read it.
func storedSecrets(refs expr.References, calls []workflow.SecretMapping) secretUse {
	use := secretUse{names: []string{tokenSecret}, calls: slices.Clone(calls)}
	for i, call := range slices.Backward(calls) {
		var read []expr.Field
		for name, template := range call.Values.Fields() {
			if refs.Reads("secrets", name) {
				read = append(read, expr.Field{Key: name, Value: template})
			}
		}
		use.calls[i].Values = expr.Map(read...)
		refs = expr.ReferencesIn(use.calls[i].Values)
	}
	for _, r := range refs {
		switch {
		case r[0] != "secrets":
		case len(r) == 1:
			use.all = true
		case isSecretName(r[1]): // no other secret can exist
			use.names = append(use.names, strings.ToUpper(r[1]))
		}
	}
	use.names = sortedSet(use.names)
	return use
}

func isSecretName(name string) bool {
	return name != "" && len(name) <= 255 && strings.Trim(strings.ToUpper(name), "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == ""
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// envOfServices returns the templates of the env context that the job's services read, or null.
func (d *decl) envOfServices() expr.Value { return d.envReadBy(d.job.Services) }

// envReadBy returns the templates of the env context that a value reads. It includes a whole "env" that is one
// expression.
func (d *decl) envReadBy(v expr.Value) expr.Value {
	refs := expr.ReferencesIn(v)
	if !refs.Reads("env") {
		return expr.Value{}
	}
	var layers []expr.Value
	for _, layer := range present(d.file.Env, d.job.Env) {
		if layer.Kind() == expr.Object {
			var read []expr.Field
			for name, template := range layer.Fields() {
				if refs.Reads("env", name) || expr.HasExpression(expr.Str(name)) {
					read = append(read, expr.Field{Key: name, Value: template})
				}
			}
			layer = expr.ExactMap(read...)
		}
		layers = append(layers, layer)
	}
	return expr.List(layers...)
}

// serviceVariable evaluates a variable of a service. If its value is a secret, it returns only the secret's name.
//
// The planner has no secrets. It evaluates the template twice: with empty secrets, and with a marker in place of each.
func (in *instance) serviceVariable(template expr.Value) (text, secret string, err error) {
	env := in.envReadBy(template)
	refs := expr.ReferencesIn(template, env)
	if readsRunner(refs) {
		return "", "", errors.New("a service starts before the job, so it cannot read runner, job or github.workspace")
	}
	use := storedSecrets(refs, in.level.Secrets)
	markers := make(map[string]string, len(use.names))
	for _, name := range use.names {
		markers[name] = "\x00" + name
	}
	text, err = in.withSecrets(template, env, expr.Map(), use.calls)
	marked, markedErr := in.withSecrets(template, env, expr.Strings(markers), use.calls)
	name := strings.TrimPrefix(marked, "\x00")
	switch {
	case err != nil:
		return "", "", err
	case use.all || markedErr != nil:
	case marked == text:
		return text, "", nil
	case text == "" && markers[name] == marked:
		return "", name, nil
	}
	return "", "", errors.New("a secret must be the whole value, as in ${{ secrets.NAME }}; store the complete value " +
		"as a secret")
}

// withSecrets evaluates a template with the stored secrets, and with the layers of the env context.
func (in *instance) withSecrets(template, env, stored expr.Value, calls []workflow.SecretMapping) (string, error) {
	token := stored.Get(tokenSecret)
	base := in.scope.Contexts.With("github", in.scope.Contexts.Get("github").With("token", token))
	for _, call := range calls {
		passed, err := expr.Scope{Contexts: base.Merge(call.Contexts).With("secrets", stored)}.Expand(call.Values)
		if err != nil {
			return "", err
		}
		stored = expr.Map().Merge(passed).With(tokenSecret, token)
	}
	scope := expr.Scope{Contexts: base.With("secrets", stored)}
	layers, err := scope.Expand(env)
	if err != nil {
		return "", err
	}
	variables := expr.ExactMap()
	for _, layer := range layers.Items() {
		variables = variables.Merge(layer)
	}
	scope.Contexts = scope.Contexts.With("env", variables)
	return scope.Text(template.String())
}
