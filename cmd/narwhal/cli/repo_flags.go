package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/settings"
)

// repoFlags are the flags that "repo add" and "repo set" share.
type repoFlags struct {
	options   api.RepoOptions
	webhook   bool
	variables []string
	others    []string
}

// repoTextFlags describes the flags that have the name of their setting.
var repoTextFlags = [][2]string{
	{settings.Poll, "check the remote for new commits at intervals of this `duration`, such as 30s"},
	{settings.DefaultBranch, "`name` of the default branch (default: the one that the remote names)"},
	{settings.PipelinePath, "`path` of the pipeline file, or of a directory of pipelines, in the repository (default: narwhal.yml)"},
}

// repoFileFlags describes the flags whose value is read from a file, so that it is not in the process list.
var repoFileFlags = []struct{ flag, setting, usage string }{
	{"credentials-file", settings.CloneCredentials, "read USER:TOKEN for cloning over HTTPS from this `file`"},
	{"deploy-key-file", settings.DeployKey, "read an existing private key for cloning over SSH from this `file`"},
	{"host-keys-file", settings.SSHHostKeys, "accept only the SSH host keys in this known_hosts `file`"},
	{"webhook-secret-file", settings.WebhookSecret, "read the repository's webhook secret from this `file`"},
}

func (f *repoFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	for _, text := range repoTextFlags {
		flags.String(text[0], "", text[1])
	}
	for _, file := range repoFileFlags {
		flags.String(file.flag, "", file.usage+"; - is standard input")
	}
	flags.Bool(settings.Enabled, true, "start builds; --enabled=false disables the repository")
	flags.Bool(settings.Workflows, false, "run the repository's GitHub Actions workflows; --workflows=false turns them off")
	flags.BoolVar(&f.options.GenerateDeployKey, "deploy-key", false,
		"generate a key for cloning over SSH, and print its public half")
	flags.BoolVar(&f.options.GenerateWebhookSecret, "generate-webhook-secret", false,
		"generate a webhook secret for the repository, and print it once")
	flags.BoolVar(&f.webhook, "webhook", false,
		"register the webhook at the connected forge, as \"repo add\" does without --poll; --webhook=false removes it")
	flags.StringArrayVar(&f.variables, "var", nil, "set a variable for the repository's jobs, as `name=value`; repeatable")
	flags.StringArrayVar(&f.others, "set", nil,
		"override a cluster setting, as `name=value`, such as keep-builds=500; repeatable")
}

// read returns the options that the flags select, and the settings whose flags are empty and should be unset.
func (f *repoFlags) read(cmd *cobra.Command) (options api.RepoOptions, unset []string, err error) {
	options = f.options
	options.Settings = make(map[string]string)
	if err := f.readPairs(options.Settings); err != nil {
		return options, nil, err
	}
	for _, text := range repoTextFlags {
		switch flag := cmd.Flag(text[0]); {
		case !flag.Changed:
		case flag.Value.String() == "", flag.Name == settings.Poll && flag.Value.String() == "0":
			unset = append(unset, flag.Name)
		default:
			options.Settings[flag.Name] = flag.Value.String()
		}
	}
	for _, name := range []string{settings.Enabled, settings.Workflows} {
		if flag := cmd.Flag(name); flag.Changed {
			options.Settings[name] = flag.Value.String()
		}
	}
	if cmd.Flag("webhook").Changed {
		options.RegisterWebhook = &f.webhook
	}
	return options, unset, readRepoFiles(cmd, options.Settings)
}

func (f *repoFlags) readPairs(into map[string]string) error {
	for _, pair := range f.variables {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return exit.Misuse("--var %.60q: use the form NAME=VALUE", pair)
		}
		into[settings.VariablePrefix+name] = value
	}
	for _, pair := range f.others {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return exit.Misuse("--set: use the form NAME=VALUE")
		}
		if d, _ := settings.Lookup(name); d.Secret {
			return exit.Misuse("--set %s: the value is secret and would be in the process list; read it from a file", name)
		}
		into[name] = value
	}
	return nil
}

func readRepoFiles(cmd *cobra.Command, into map[string]string) error {
	usesStdin := ""
	for _, file := range repoFileFlags {
		flag := cmd.Flag(file.flag)
		if !flag.Changed {
			continue
		}
		if flag.Value.String() == "-" {
			if usesStdin != "" {
				return exit.Misuse("--%s and --%s cannot both read standard input", usesStdin, file.flag)
			}
			usesStdin = file.flag
		}
		text, err := readText(cmd, flag.Value.String())
		if err != nil {
			return fmt.Errorf("--%s: %w", file.flag, err)
		}
		into[file.setting] = text
	}
	return nil
}

// readText returns the text of a file, or of standard input for "-", without surrounding whitespace.
func readText(cmd *cobra.Command, path string) (string, error) {
	in := cmd.InOrStdin()
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			// The user may have passed the secret instead of a path.
			return "", fmt.Errorf("cannot open the file: %w", errors.Unwrap(err))
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, 2*settings.MaxValue))
	return strings.ReplaceAll(textfile.Token(data), "\r\n", "\n"), err
}
