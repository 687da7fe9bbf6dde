package access

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// Caller is who asks for something.
type Caller struct {
	Name string   // what timelines and the audit log tell
	Role fsm.Role // empty: anybody, who has shown nothing
	// Grant is the ID of the token's, empty where it is the cluster's own token, or none.
	Grant string
	// Scope are the repositories that it is about; none is all. Anybody's are those that
	// are open.
	Scope []string
	// Open are those that anybody may read, too, where the request only reads.
	Open []string
	// Session says that a browser sent it, unasked, by its cookie.
	Session bool
	// Origin is that of the page that has shown a ticket; empty where none has.
	Origin string
}

// Anybody has shown nothing. What is open to all are repositories, as a grant has them.
func Anonymous(open []string) Caller { return Caller{Name: "anybody", Scope: open} }

// Known reports whether it is somebody.
func (c Caller) Authenticated() bool { return c.Role != "" }

// Sees reports whether what is of a repository is the caller's business.
func (c Caller) CanSee(repo string) bool {
	return (c.Authenticated() || len(c.Scope) > 0) && fsm.Covers(c.Scope, repo) || len(c.Open) > 0 && fsm.Covers(c.Open, repo)
}

// is says in words what the caller has.
func (c Caller) describeRole() string {
	if !c.Authenticated() {
		return "you have shown no token"
	}
	return "the token " + c.Name + " has the role " + string(c.Role)
}

// Whole reports whether it is about the cluster as a whole.
func (c Caller) ClusterWide() bool { return c.Authenticated() && len(c.Scope) == 0 }

// Need is what a route takes.
type Requirement struct {
	// Role is the least that may ask; empty lets anybody ask for what is open to all.
	Role fsm.Role
	// Repos says that the answer is narrowed to the caller's repositories. Where it is
	// not, a token for some of them is not enough.
	Repos bool
	// Free says that it is answered to whoever asks: a sign of life, the way in, or what
	// is proven otherwise, such as by a signature.
	Free bool
	// Password takes the token as a password too, by HTTP's Basic: for programs that can
	// send nothing else. It is for reading alone, since browsers send it unasked.
	Password bool
	// Ticket takes a page's ticket too: for what a page reads on while it is watched.
	Ticket bool
}

// Refuses says what a caller lacks, in words for them; empty where they may ask.
func (n Requirement) DenialReason(c Caller) string {
	switch {
	case n.Free:
		return ""
	case n.Role != "" && !c.Role.May(n.Role):
		return fmt.Sprintf("this takes the role %s, and %s: an admin makes a token that will do by `narwhal token create NAME --role %s`", rolesAtLeast(n.Role), c.describeRole(), n.Role)
	case !n.Repos && !c.ClusterWide():
		return fmt.Sprintf("this is about the whole cluster, and the token %s is for some repositories only: it takes one without --repo, of the role %s", c.Name, rolesAtLeast(n.Role))
	}
	return ""
}

// above names a role, and those that may do as much.
func rolesAtLeast(r fsm.Role) string {
	text := string(r)
	if at := slices.Index(fsm.Roles, r); at >= 0 {
		for _, higher := range fsm.Roles[at+1:] {
			text += " or " + string(higher)
		}
	}
	return text
}

// Scope reports whether a text can be among the repositories that are open to anybody: as
// those of a grant, or * for all.
func ValidScope(text string) bool { return text == "*" || fsm.ScopeOf(text) }

// String says in words who may ask.
func (n Requirement) String() string {
	switch {
	case n.Free:
		return "no token"
	case n.Role == "":
		return "the role " + rolesAtLeast(fsm.RoleReader) + ", or no token where --public-read opens the repository"
	case n.Repos:
		return "the role " + rolesAtLeast(n.Role)
	}
	return "the role " + rolesAtLeast(n.Role) + ", of a token for all repositories"
}
