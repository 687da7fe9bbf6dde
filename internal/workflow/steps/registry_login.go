package steps

// This file puts a personal token in place of github.token where a step logs in to one of GitHub's registries, which
// refuse the tokens of Apps. No context has the personal token.

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// npmTokenVariable is the variable that the .npmrc of actions/setup-node reads.
const npmTokenVariable = "NODE_AUTH_TOKEN"

var (
	// shellPipeline matches commands that are joined by pipes, also across continued lines.
	shellPipeline   = lazyregexp.New(`(?:\\\n|\|\s*[^|\s]|[^\n;&|])+`)
	loginCommand    = lazyregexp.New(`\slogin\s`)
	shellVariable   = lazyregexp.New(`\$(\w+|\{\w+\})`)
	shellComment    = lazyregexp.New(`(^|\s)#.*`)
	shellAssignment = lazyregexp.New(`(\w+)=([^\s;&|]*)`)
)

func hostname(address string) string {
	address = strings.Trim(address, "\"' \n")
	if !strings.Contains(address, "://") {
		address = "//" + address
	}

	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname())
}

// loginToken returns the personal token for a registry's address, or "".
func (r *runner) loginToken(address string) string {
	host := hostname(address)
	if token := r.Secrets[credential.RegistryPassword]; token != "" && host == credential.GitHubRegistry {
		return token
	}

	if host == "" || !slices.Contains(r.loginHosts(), host) {
		return ""
	}
	return r.Secrets[credential.PackagesToken]
}

// loginHosts returns the hosts that the forge's registry can have.
func (r *runner) loginHosts() []string {
	server := hostname(r.contexts.Get("github", "server_url").String())
	return []string{credential.GitHubRegistry, server, "containers." + server, "docker." + server}
}

// loginPassword returns the password with which a step logs in to a registry, given the one that it has passed.
func (r *runner) loginPassword(c *call, address, password string) string {
	if password != c.token() {
		return password
	}

	token := r.loginToken(address)
	if token != "" {
		r.Host.Logf("the login to %s uses the stored personal token instead of %s", hostname(address), tokenSecret)
		return token
	}

	isAppToken := strings.HasPrefix(password, "ghs_")
	if isAppToken && hostname(address) == credential.GitHubRegistry {
		r.Host.Warnf("%s; the job must list packages in its permissions", credential.RegistryAdvice)
	}
	return password
}

func (c *call) token() string { return c.scope.Contexts.Get("github", "token").String() }

// withLoginInputs returns the inputs of an action, with the personal token if they are those of a login.
func (r *runner) withLoginInputs(c *call, with expr.Value) expr.Value {
	if password, ok := with.Lookup("password"); ok {
		return with.With("password", expr.Str(r.loginPassword(c, with.Get("registry").String(), password.String())))
	}

	var logins []map[string]string // docker/login-action accepts several
	if yaml.Unmarshal([]byte(with.Get("registry-auth").String()), &logins) != nil {
		return with // the action reports it
	}
	for _, login := range logins {
		if password := r.loginPassword(c, login["registry"], login["password"]); password != login["password"] {
			login["password"] = password
			list, _ := yaml.Marshal(logins) // strings always encode
			with = with.With("registry-auth", expr.Str(string(list)))
		}
	}
	return with
}

// withLoginCommands returns a script in which commands such as "docker login ghcr.io" have the personal token.
func (r *runner) withLoginCommands(c *call, code string, env map[string]string) string {
	token := c.token()
	if token == "" || !loginCommand.MatchString(code) {
		return code
	}
	valueOf := scriptVariables(code, env)

	return shellPipeline.ReplaceAllStringFunc(code, func(command string) string {
		expanded := shellVariable.ReplaceAllStringFunc(shellComment.ReplaceAllString(command, ""), valueOf)
		words := strings.Fields(expanded)
		i := slices.IndexFunc(words, func(word string) bool {
			return r.loginToken(word) != "" || hostname(word) == credential.GitHubRegistry
		})
		isLogin := slices.Contains(words, "login") && !slices.Contains(words, "gh") // gh logs in to the API
		if i < 0 || !isLogin || !strings.Contains(expanded, token) {
			return command
		}

		password := r.loginPassword(c, words[i], token)
		if password == token {
			return command
		}
		return shellVariable.ReplaceAllStringFunc(strings.ReplaceAll(command, token, password), func(variable string) string {
			if valueOf(variable) == token {
				return password
			}
			return variable
		})
	})
}

// scriptVariables returns a function that expands a reference such as $HOST. It knows the variables of env, and those
// that the script assigns only once.
func scriptVariables(code string, env map[string]string) func(reference string) string {
	fromEnv := func(reference string) string { return env[strings.Trim(reference, "${}")] }

	assigned := make(map[string][]string)
	for _, match := range shellAssignment.FindAllStringSubmatch(shellComment.ReplaceAllString(code, ""), -1) {
		name, value := match[1], strings.Trim(match[2], `"'`)
		assigned[name] = append(assigned[name], shellVariable.ReplaceAllStringFunc(value, fromEnv))
	}

	return func(reference string) string {
		if values := assigned[strings.Trim(reference, "${}")]; len(values) == 1 {
			return cmp.Or(fromEnv(reference), values[0])
		}
		return fromEnv(reference)
	}
}

// setNPMLogin gives npm the personal token, if the step passes it github.token.
func (r *runner) setNPMLogin(c *call, env map[string]string) {
	if token := r.Secrets[credential.PackagesToken]; token != "" && c.token() != "" && env[npmTokenVariable] == c.token() {
		env[npmTokenVariable] = token
	}
}
