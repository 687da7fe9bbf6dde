package api_test

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

const accessTablePath = "testdata/access.txt"

// accessRow is a line of the table, whose header describes the columns.
type accessRow struct {
	route              string // as registered
	rule, protected    string // protected replaces rule for a build of a protected ref
	method, path, body string
}

var (
	accessLine = regexp.MustCompile(`^([A-Z]+) +(\S+) +([a-z/]+)(?:,protected=([a-z/]+))?(?: +([/?]\S*))?(?: +(.+))?$`)
	accessRule = regexp.MustCompile(`^(open|person|approver|(public|reader|developer|admin)/(repo|any|cluster))$`)
	// namesRule matches a refusal that tells the caller which rule applies.
	namesRule = regexp.MustCompile(`requires the role|is limited to|has (no role|only the role)|is not an approver|` +
		`only a person|signed in with an API token|API token (is )?required`)
)

func readAccessTable(t *testing.T) (rows []accessRow) {
	data, err := os.ReadFile(accessTablePath)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(data), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		m := accessLine.FindStringSubmatch(strings.ReplaceAll(line, "~", "/api/v1"))
		if m == nil || !accessRule.MatchString(m[3]) || m[4] != "" && !accessRule.MatchString(m[4]) {
			t.Fatalf("%s:%d: invalid row %q", accessTablePath, i+1, line)
		}
		row := accessRow{route: m[1] + " " + m[2], rule: m[3], protected: m[4], method: m[1], path: m[5], body: m[6]}
		if row.method == "ANY" {
			row.route, row.method = m[2], http.MethodGet
		}
		if !strings.HasPrefix(row.path, "/") {
			row.path = m[2] + row.path
		}
		rows = append(rows, row)
	}
	return rows
}

func wantRowForEachRoute(t *testing.T, rows []accessRow, routes []string) {
	t.Helper()
	for _, route := range routes {
		if !slices.ContainsFunc(rows, func(row accessRow) bool { return row.route == route }) {
			t.Errorf("%s has no row for the route %s", accessTablePath, route)
		}
	}
	for _, row := range rows {
		if !slices.Contains(routes, row.route) {
			t.Errorf("%s has a row for the unknown route %s", accessTablePath, row.route)
		}
	}
}

// This is the quick part of TestAccessTable.
func TestAccessTableIsComplete(t *testing.T) {
	wantRowForEachRoute(t, readAccessTable(t), newWorld(t, nil, "a").Nodes["a"].Server.Routes())
}

// TestAccessTable sends the request of each row as every kind of caller, for a private and for a public repository. A
// request that names a build or a job is sent for each trust level.
func TestAccessTable(t *testing.T) {
	rows := readAccessTable(t)
	for _, public := range []bool{false, true} {
		w := newAccessWorld(t, public)
		wantRowForEachRoute(t, rows, w.node.Server.Routes())
		for _, row := range rows {
			for _, level := range []fsm.TrustLevel{fsm.TrustProtected, fsm.TrustRepository, fsm.TrustFork} {
				request := w.request(row, level)
				if level == fsm.TrustProtected {
					w.check(request, cmp.Or(row.protected, row.rule), level)
				} else if request != w.request(row, fsm.TrustProtected) {
					w.check(request, row.rule, level)
				}
			}
		}
	}
}

// check sends a request as each caller, and reports the callers whose response does not follow the rule.
func (w *accessWorld) check(request accessRequest, rule string, level fsm.TrustLevel) {
	w.T.Helper()
	allowedStatus := map[bool]int{false: w.send(request, w.rootToken).status, true: w.send(request, w.rootPerson).status}
	if status := allowedStatus[true]; rule != "open" && isRefusal(status) && status != 404 ||
		strings.HasSuffix(rule, "/repo") && slices.Contains([]int{400, 404, 422, 500}, status) {
		w.T.Errorf("%s: even an admin gets status %d, so the row cannot show a refusal", request, status)
		return
	}
	faults := make(map[string][]string)
	for _, c := range w.callers {
		resp := w.send(request, c)
		var fault string
		if !c.isAllowed(rule, w.public) {
			fault = w.refusalFault(c, resp)
		} else if want := allowedStatus[c.person]; resp.status != want {
			fault = fmt.Sprintf("want status %d, got %d: %.200s", want, resp.status, resp.body)
		}
		if w.leaks(request, rule, c, resp) {
			fault += " (the response has data of the repository)"
		}
		if fault != "" {
			faults[fault] = append(faults[fault], c.name)
		}
	}
	for fault, names := range faults {
		w.T.Errorf("%s (%s, trust level %s, public %v) as %s: %s", request, rule, level, w.public, strings.Join(names, ", "), fault)
	}
}

func isRefusal(status int) bool { return status == 401 || status == 403 || status == 404 }

// refusalFault describes the fault in the response to a request that must be refused. Status 404 hides that
// something exists, so it is valid only for a caller who has no role on the repository.
func (w *accessWorld) refusalFault(c accessCaller, resp accessResponse) string {
	switch {
	case !isRefusal(resp.status) || resp.wrote:
		return fmt.Sprintf("want a refusal, got status %d (state changed: %v)", resp.status, resp.wrote)
	case resp.status == 404 && c.repo == "", namesRule.MatchString(resp.body):
		return ""
	}
	return fmt.Sprintf("the refusal with status %d names no rule: %.200s", resp.status, resp.body)
}

// leaks reports whether a response has data of the repository that the caller may not see through this route.
func (w *accessWorld) leaks(request accessRequest, rule string, c accessCaller, resp accessResponse) bool {
	role, _, _ := strings.Cut(rule, "/")
	if strings.Contains(resp.body, developerData) && !c.repo.Allows(fsm.RoleDeveloper) {
		return true
	}
	if c.repo != "" || w.public && role == "public" {
		return false
	}
	echoed := w.public || strings.Contains(request.path+request.body, accessOwner)
	return strings.Contains(resp.body, readerData) || !echoed && strings.Contains(resp.body, accessOwner)
}

// isAllowed applies a rule of the table. It must not use the code under test.
func (c accessCaller) isAllowed(rule string, public bool) bool {
	role, scope, _ := strings.Cut(rule, "/")
	switch role {
	case "open":
		return true
	case "person":
		return c.person
	case "approver":
		return c.approver && c.repo.Allows(fsm.RoleDeveloper)
	case "public":
		if public {
			return true
		}
		role = string(fsm.RoleReader)
	}
	need := fsm.Role(role)
	switch scope {
	case "cluster":
		return c.cluster.Allows(need)
	case "repo":
		return c.repo.Allows(need)
	}
	return c.repo.Allows(need) || c.other.Allows(need)
}
