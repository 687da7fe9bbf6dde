package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// Identity describes the caller of a request.
type Identity struct {
	Name  string   `json:"name" doc:"Name of the caller in timelines and the audit log"`
	Role  fsm.Role `json:"role" enum:"reader,developer,admin"`
	Repos []string `json:"repos,omitempty" doc:"Repositories that the caller is limited to; absent if there is no limit"`

	PersonID string            `json:"person_id,omitempty" doc:"The sign-in provider and its stable ID for the person; absent for an API token"`
	Groups   []string          `json:"groups,omitempty" doc:"A person's groups or organisations"`
	Roles    []fsm.RoleBinding `json:"roles,omitempty" doc:"All roles of a person, highest first. role is the one that the person has on all of repos"`
}

func registerWhoami(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "whoami", Method: http.MethodGet, Path: prefix + "/whoami", Tags: []string{"tokens"},
		Summary: "Get the name, role and scope of the caller", Middlewares: reg.routed(onThisNode),
	}, func(ctx context.Context, _ *struct{}) (*struct{ Body Identity }, error) {
		caller := callerOf(ctx)
		return &struct{ Body Identity }{Identity{
			Name: caller.Name, Role: caller.Role, Repos: caller.Scope,
			PersonID: caller.PersonID, Groups: caller.Groups, Roles: caller.Roles,
		}}, nil
	})
}
