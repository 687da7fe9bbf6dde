package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/pipeline/sketch"
)

// FileNames are the names that a repository's pipeline file may have. The first that exists is read.
var FileNames = pipeline.FileNames()

func lintCommand() *cobra.Command {
	var asJSON bool
	var vars flags.Variables
	cmd := &cobra.Command{
		Use:   "lint [FILE]",
		Short: "Check a pipeline file for errors",
		Long: `Check a pipeline file and print all errors and warnings as FILE:LINE:COLUMN.
This command does not need a node.

FILE defaults to the narwhal.yml in the current directory; "-" reads standard
input. The exit status is 0 if the file is valid, even with warnings, and 2 if
it is invalid or cannot be read.`,
		Example: `narwhal lint
git show main:narwhal.yml | narwhal lint -`,
		Args: cobra.MaximumNArgs(1),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the errors and warnings as JSON")
	vars.Register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		variables, err := vars.Parse()
		if err != nil {
			return err
		}
		name, data, err := readPipeline(cmd.InOrStdin(), args)
		if err != nil {
			return exit.Error{Code: exit.Usage, Err: err}
		}
		return lint(cmd.OutOrStdout(), cmd.ErrOrStderr(), name, data, variables, asJSON)
	}
	return cmd
}

// readPipeline reads the file named in args, or else the pipeline file in the current directory.
func readPipeline(stdin io.Reader, args []string) (name string, data []byte, err error) {
	const limit = pipeline.MaxSize + 1 // the extra byte lets pipeline.Read reject an oversized file
	switch {
	case len(args) > 0 && args[0] == "-":
		data, err = io.ReadAll(io.LimitReader(stdin, limit))
		return "standard input", data, err
	case len(args) > 0:
		data, err = ReadLimited(args[0], limit)
		return args[0], data, err
	}
	for _, name := range FileNames {
		data, err := ReadLimited(name, limit)
		if !errors.Is(err, fs.ErrNotExist) {
			return name, data, err
		}
	}
	return "", nil, fmt.Errorf("no pipeline file (%s) in this directory; create one with `narwhal init`",
		strings.Join(FileNames, ", "))
}

// ReadLimited reads at most limit bytes of a file.
func ReadLimited(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, limit))
}

// lint prints the file's errors and warnings to out. It confirms a valid file on stderr, so that out holds only
// problems.
func lint(out, stderr io.Writer, name string, data []byte, variables map[string]string, asJSON bool) error {
	file, err := pipeline.ReadWithVariables(name, data, pipeline.Options{}, variables)
	var found struct {
		Errors   pipeline.Errors `json:"errors"`
		Warnings pipeline.Errors `json:"warnings"`
	}
	found.Errors, found.Warnings = pipeline.Errors{}, pipeline.Errors{}
	if err != nil && !errors.As(err, &found.Errors) {
		return err
	}
	if err == nil {
		found.Warnings = append(found.Warnings, file.Warnings...)
	}
	if asJSON {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		if err := enc.Encode(found); err != nil {
			return err
		}
	} else {
		for _, e := range found.Errors {
			fmt.Fprintln(out, e)
		}
		for _, e := range found.Warnings {
			fmt.Fprintln(out, e.Warning())
		}
	}
	if len(found.Errors) > 0 {
		return exit.Error{Code: exit.Usage}
	}
	if asJSON {
		return nil
	}
	note := ""
	if n := len(found.Warnings); n > 0 {
		note = " (" + plural(n, "warning") + ")"
	}
	fmt.Fprintf(stderr, "narwhal: %s is valid%s\n", name, note)
	return nil
}

func schemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of narwhal.yml",
		Long: `Print the JSON Schema of narwhal.yml. Editors use it for completion and
validation.`,
		Example: `narwhal schema > narwhal.schema.json`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := cmd.OutOrStdout().Write(pipeline.Schema())
			return err
		},
	}
}

func initCommand() *cobra.Command {
	var force bool
	var dir string
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a starter narwhal.yml",
		Long: `Create a starter narwhal.yml for the project in the current directory. It
detects Go, Node, Python, Rust, C and Make projects, and otherwise writes a
plain shell job. Review the file, then try it with "narwhal run".`,
		Example: `narwhal init`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing pipeline file")
	cmd.Flags().StringVarP(&dir, "directory", "C", ".", "create the file in this `directory`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		root, err := os.OpenRoot(dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, root.Close()) }()
		for _, name := range FileNames {
			if _, err := root.Lstat(name); err == nil && !force {
				return fmt.Errorf("%s already exists; use --force to overwrite it", name)
			}
		}
		if err := root.WriteFile(FileNames[0], sketch.File(root.FS()), 0o644); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "narwhal: created %s; check it with `narwhal lint` and try it with `narwhal run`\n", FileNames[0])
		return nil
	}
	return cmd
}
