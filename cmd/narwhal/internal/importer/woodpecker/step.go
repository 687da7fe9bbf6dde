package woodpecker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// step is a converted step, with what is needed to order it.
type step struct {
	*draft.Step
	at        draft.Pos
	name      string // in the input
	group     string
	dependsOn []dependency
	inGraph   bool // the step makes the workflow a graph instead of a sequence
	level     int  // the length of the longest chain of dependencies
	outcomes  outcomes
}

func (w *workflow) containerName(n *source.Node, f *source.Fields) string {
	return w.substitutions.unmask(cmp.Or(w.String(f.Take("name")), n.Key))
}

func (w *workflow) step(n *source.Node) {
	if w.Bool(n.Get("detach")) {
		w.service(n)
		return
	}
	f := w.Fields(n)
	f.Take("detach")
	s := &step{at: n.At(), name: w.containerName(n, f), group: w.String(f.Take("group"))}
	s.Step = w.job.AddStep(cmp.Or(s.name, "step"))
	w.steps = append(w.steps, s)
	dependsOn := f.Take("depends_on")
	s.dependsOn = w.dependencies(dependsOn)
	s.inGraph = len(s.dependsOn) > 0 || dependsOn.Is(source.List) && !w.modernDrone
	s.outcomes = w.when(f.Take("when"))
	s.Container = w.container(n, f)
	w.mount(&s.Container, nil, f.Take("volumes"))
	s.Workdir = w.text(f.Take("directory", "working_dir"))
	w.failure(s, f.Take("failure"))
	w.commandsOrPlugin(s, f)
	f.Close()
	s.When, s.If = w.conditions(s.at, s.outcomes)
}

// container converts the keys that steps and services share.
func (w *workflow) container(n *source.Node, f *source.Fields) draft.Container {
	c := draft.Container{
		Image: w.text(f.Take("image")), User: w.text(f.Take("user")), Privileged: w.Bool(f.Take("privileged")),
		Env: w.environment(f.Take("environment")),
	}
	if c.Image == "" && w.doc.Get("type").Text() != "exec" && w.doc.Get("type").Text() != "ssh" {
		w.Problem(n.At(), "the step or service has no image", `add "image"`)
	}
	switch pull := f.Take("pull"); strings.ToLower(w.String(pull)) {
	case "true", "always":
		c.Pull = "always"
	case "never":
		c.Pull = "never"
	case "", "false", "default", "if-not-exists":
	default:
		w.Invalid(pull, "always, if-not-exists, never, true or false")
	}
	for _, secret := range f.Take("secrets").Flat() {
		from, to := secret, secret
		if secret.Is(source.Map) {
			names := w.Fields(secret)
			from, to = names.Take("source"), names.Take("target")
			names.Close()
		}
		c.Env.Put(draft.Variable{Name: draft.SecretName(w.String(to)), Secret: draft.SecretName(w.String(from))})
	}
	f.Ignore("the steps can reach every port", "ports")
	f.Ignore(`set "resources" for the whole job instead`, "resources", "mem_limit", "memswap_limit", "shm_size")
	f.Reject("configure the network on the node instead",
		"network_mode", "networks", "dns", "dns_search", "extra_hosts")
	f.Reject("remove it, or configure the node instead", "backend_options", "tmpfs", "devices", "cap_add", "cap_drop")
	return c
}

// environment converts a map of variables, or a list of NAME=VALUE.
func (w *workflow) environment(n *source.Node) draft.Env {
	var env draft.Env
	for _, item := range w.containers(n) {
		v := draft.Variable{Name: item.Key}
		switch secret := item.Get("from_secret"); {
		case n.Kind == source.List:
			name, value, _ := strings.Cut(string(w.text(item)), "=")
			v = draft.Variable{Name: draft.Text(name).String(), Value: draft.Text(value)}
		case secret != nil && len(item.Items) == 1:
			v.Secret = w.secretName(secret)
		default:
			v.Value = w.text(item)
		}
		if v.Name == "CI" && v.Value != "true" {
			w.Problem(item.At(), "narwhal overrides the variable CI", "export it in a command")
		}
		env.Put(v)
	}
	return env
}

func (w *workflow) secretName(n *source.Node) string {
	name, isLiteral := w.text(n).Literal()
	if !isLiteral || name == "" {
		w.Invalid(n, "a constant name")
	}
	return draft.SecretName(name)
}

func (w *workflow) failure(s *step, n *source.Node) {
	switch w.String(n) {
	case "ignore":
		s.AllowFailure = "true"
	case "", "fail", "always":
	default:
		w.Problem(n.At(), "failure: "+draft.Quote(n.Text())+" has no equivalent in narwhal", "remove it")
	}
}

func (w *workflow) commandsOrPlugin(s *step, f *source.Fields) {
	commands := f.Take("commands")
	s.Commands = source.OneScript(w.commands(commands))
	w.defineVariablesInScripts(s)
	w.defineStatus(s)
	if w.modernDrone && commands.Mentions("exit 78") {
		w.Problem(commands.At(), "in Drone, the exit code 78 skips the remaining steps, but narwhal fails the job",
			`write a variable to $NARWHAL_ENV, and test it in the later steps`)
	}
	entrypoint, arguments := f.Take("entrypoint"), f.Take("command")
	words := slices.DeleteFunc(w.texts(entrypoint), func(t draft.Text) bool { return t == "" })
	switch {
	case len(words) > 0 && len(s.Commands) == 0:
		command := draft.Text("exec")
		for _, word := range append(words, w.texts(arguments)...) {
			command += " " + word.DoubleQuoted()
		}
		s.Commands = []draft.Text{command}
	case len(words) > 0:
		w.Problem(entrypoint.At(), `the step has both "entrypoint" and "commands"`, `choose the shell with "shell"`)
	case !arguments.IsNull():
		w.Problem(arguments.At(), `"command" passes arguments to the entrypoint of the image`,
			`write the whole command under "commands"`)
	}
	settings := w.Entries(f.Take("settings"))
	if w.legacy && len(s.Commands) == 0 {
		settings = slices.Concat(settings, f.Rest()) // before "settings" existed, any other key was a setting
	}
	for _, n := range settings {
		if !n.IsNull() {
			s.Settings.Put(w.setting(n))
		}
	}
	if len(s.Commands) == 0 {
		w.plugin(s)
		return
	}
	for _, v := range s.Settings {
		if v.Name = "PLUGIN_" + draft.SecretName(v.Name); v.Nested != nil {
			w.Problem(s.at, "a step with commands has a list or a map in its settings", "set "+v.Name+` in "env"`)
		} else {
			s.Env.Put(v)
		}
	}
	s.Settings = nil
}

func (w *workflow) setting(n *source.Node) draft.Variable {
	v := draft.Variable{Name: n.Key}
	switch secret := n.Get("from_secret"); {
	case secret != nil:
		v.Secret = w.secretName(secret)
	case n.Kind == source.List || n.Kind == source.Map:
		v.Nested = &draft.Nested{Map: n.Kind == source.Map}
		for _, item := range n.Items {
			v.Nested.Items = append(v.Nested.Items, w.setting(item))
		}
	default:
		v.Value = w.text(n)
		_, err := strconv.ParseFloat(n.Value, 64)
		v.Typed = !n.Quoted && (err == nil || n.Value == "true" || n.Value == "false")
	}
	return v
}

func (w *workflow) plugin(s *step) {
	s.Plugin = true
	image, _ := draft.SplitImage(s.Image)
	_, hasPassword := s.Settings.Get("password")
	_, hasKey := s.Settings.Get("ssh_key")
	switch {
	case image == "plugins/downstream" || image == "woodpeckerci/plugin-trigger":
		w.Problem(s.at, "the plugin starts a build on the "+string(w.system)+" server", `use a job with "trigger"`)
	case (image == "plugins/gh-pages" || image == "appleboy/drone-git-push") && !hasPassword && !hasKey && s.Env == nil:
		w.Problem(s.at, "the plugin pushes with the credentials of the clone, which narwhal does not give to steps",
			`add the setting "ssh_key", or "username" and "password"`)
	default:
		w.imageBuild(s, image)
	}
}

// stepBuilds returns the builds in which at least one step runs.
func (w *workflow) stepBuilds() condition.Set {
	var all condition.Set
	for _, s := range w.steps {
		all = all.Or(s.outcomes.builds())
	}
	return all
}
