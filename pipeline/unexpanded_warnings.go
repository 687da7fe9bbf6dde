package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	// shellSyntax matches $NAME and $(command), unless a $ or a backslash escapes it.
	shellSyntax = lazyregexp.New(`(?:^|[^$\\])\$([A-Za-z_]\w*|\([a-z][^)]*\))`)
	// upperName matches a conventional variable name, as opposed to the text after a $ in a password or a hash.
	upperName = lazyregexp.New(`^[A-Z][A-Z0-9_]+$`)
	// shellFlag matches the argument before a script, as in [sh, -c, script].
	shellFlag = lazyregexp.New(`^-[a-z]*c$`)
)

// warnUnexpanded reports shell syntax in a value that no shell reads. self is the variable that n defines, or nil.
func (r *reader) warnUnexpanded(sc *scope, self *variable, n *yaml.Node, keyPath string) {
	if sc != nil && !sc.static || !strings.Contains(n.Value, "$") || strings.HasSuffix(keyPath, ".description") {
		return
	}
	const limit = 10
	for _, match := range shellSyntax.FindAllStringSubmatch(n.Value, limit) {
		if fix := unexpandedFix(sc, self, match[1], keyPath); fix != "" {
			r.warnf(n, "%s: $%s is not expanded here; %s", keyPath, short(match[1]), fix)
			return
		}
	}
}

// unexpandedFix returns advice on what to write instead of $name, or "" if the literal text is probably intended.
func unexpandedFix(sc *scope, self *variable, name, keyPath string) string {
	switch {
	case sc != nil && sc.defines(name, self):
		return fmt.Sprintf("write ${%s}", short(name))
	case keyPath == "name", name == "ORIGIN": // the dynamic linker expands $ORIGIN
		return ""
	case name[0] != '(' && !upperName.MatchString(name):
		return ""
	case name == "HOME" && keyPath == "cache.paths":
		return "write ~/ for the home directory"
	case self != nil:
		return fmt.Sprintf(`set the variable in a command instead: export %s="…"`, short(self.name))
	case strings.HasPrefix(keyPath, "cache.paths"), strings.HasPrefix(keyPath, "artifacts."):
		return "write the path itself; a relative path starts in the workspace"
	}
	return "only commands are read by a shell, so write the value itself"
}

// defines reports whether ${name} is valid in the value of self.
func (sc *scope) defines(name string, self *variable) bool {
	_, builtIn := sc.facts[name]
	v, _ := sc.env.find(name, self)
	return builtIn || isCommitVariable(name) || v != nil && v.secret == nil
}

// warnVariable reports shell syntax in the value of an environment variable of layer l.
func (r *reader) warnVariable(sc *scope, l *layer, v *variable) {
	if !sc.static {
		return
	}
	layerScope := *sc
	layerScope.env = l
	r.warnUnexpanded(&layerScope, v, v.at, "env."+v.name)
	if strings.HasPrefix(v.text, "~/") {
		r.warnf(v.at, `env.%s: ~ is not expanded here; write an absolute path, or export the variable in a command`,
			v.name)
	}
}

// hasScript reports whether a list of arguments passes a script to a shell, which then expands the variables.
func hasScript(args []*yaml.Node) bool {
	return slices.ContainsFunc(args, func(arg *yaml.Node) bool { return shellFlag.MatchString(arg.Value) })
}
