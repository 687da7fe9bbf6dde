package supervise

// This file keeps tools from sharing state between the jobs of a host. A job in a container needs none of it.

import "strings"

// javaOptionVariables pass options to the JVMs of build tools. JAVA_TOOL_OPTIONS would reach every JVM, but each then
// prints a line about it, which breaks scripts that read the output of "java -version".
var javaOptionVariables = []string{"ANT_OPTS", "GRADLE_OPTS", "MAVEN_OPTS", "SBT_OPTS"}

// javaHomeEnv returns the variables with which Java's build tools use HOME. A JVM otherwise takes the home directory
// from the user's entry in /etc/passwd.
func javaHomeEnv(getenv func(string) string) (env []string) {
	const option = "-Duser.home="
	home := getenv("HOME")
	if home == "" || strings.ContainsAny(home, " \t\n'\"") { // the tools' scripts split the value
		return nil
	}

	for _, name := range javaOptionVariables {
		if own := getenv(name); !strings.Contains(own, option) {
			env = append(env, name+"="+strings.TrimSpace(option+home+" "+own))
		}
	}
	return env
}

// hostToolsEnv returns the variables that a process gets in addition to own.
func (r *run) hostToolsEnv(own []string) []string {
	if r.host.inContainer() {
		return nil
	}

	getenv := func(name string) string { return lookupEnv(own, name) }
	env := javaHomeEnv(getenv)
	if getenv(runtimeTokenVariable) != "" {
		env = append(env, r.buildCache.actionsSccache.Env(getenv)...)
	}
	return env
}
