package steps

import (
	"context"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// renewToken gives a step that is about to start the job's current token, wherever its contexts have an earlier one.
func (r *runner) renewToken(ctx context.Context, c *call) {
	if r.RenewToken == nil {
		return
	}
	replace, contexts := r.RenewToken(ctx), c.scope.Contexts
	first := contexts.Get("github", "token").String()
	if replace(first) == first {
		return
	}
	contexts = withGitHub(contexts, expr.Map(text("token", replace(first))))
	for _, name := range []string{"secrets", "env", "inputs"} {
		members := contexts.Get(name)
		for key, value := range contexts.Get(name).Fields() {
			if renewed := replace(value.String()); value.Kind() == expr.String && renewed != value.String() {
				members = members.With(key, expr.Str(renewed))
			}
		}
		contexts = contexts.With(name, members)
	}
	c.scope.Contexts = contexts
}
